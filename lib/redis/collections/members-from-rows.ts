/** Decodes a collection in this process, behind a proxy that does not pass the route for members. */
import { readValue } from '../../client/admin/read-value.ts';
import type { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import type { ReadValue } from '../../client/call-types.ts';
import { type WholeCollection, readWholeCollection } from '../client/collection-call.ts';
import { readCollection } from './collection-read.ts';
import { fetchPagesOf } from '../../protocol/page-walk.ts';
import { parsePosition } from '../../protocol/position.ts';
import type { Value } from '../../protocol/value.ts';
import { ShiplogError } from '../../base/errors.ts';

const PARALLEL_READS = 16;

/**
 * @param root is the key's row. The result has the members of that moment.
 * @throws ShiplogError `damages-collection`; `not-found` for a string; `precondition-failed` if a write has replaced
 * pages meanwhile; the errors of a read.
 */
export async function membersFromRows(
  client: ShiplogClient,
  key: string,
  root: ReadValue<Value>,
): Promise<WholeCollection> {
  const options = { min: root.position };
  const values = new Map([[key, root.value]]);
  const trees = await fetchPagesOf(new Map(values), async (pageKeys, take) => {
    const unread = pageKeys.values();
    const readOn = async (): Promise<void> => {
      for (const pageKey of unread) {
        const page = await readValue(client, pageKey, options);
        if (page === undefined) continue;
        values.set(pageKey, page.value);
        take(pageKey, page.value);
      }
    };
    await Promise.all(Array.from({ length: PARALLEL_READS }, readOn));
  });
  if (!trees.get(key)!.isComplete && (await readValue(client, key, options))?.position !== root.position) {
    throw new ShiplogError(
      'precondition-failed',
      `${JSON.stringify(key)} has changed while its pages were read: try again, or pass /collection/ in the proxy`,
    );
  }
  const position = parsePosition(root.position)!;
  const rows = {
    read: (rowKey: string) => (values.has(rowKey) ? { value: values.get(rowKey)!, position } : undefined),
    prefetch: () => undefined,
  };
  return readWholeCollection(async (request) => {
    const page = await readCollection(rows, key, request);
    return page && { ...page, position: root.position };
  }, root.value);
}
