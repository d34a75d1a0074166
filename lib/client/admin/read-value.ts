import type { ShiplogClient } from './shiplog-client.ts';
import type { ReadOptions, ReadValue } from '../call-types.ts';
import { type Value, valueOf } from '../../protocol/value.ts';

/**
 * Reads a key's value, whether it is text or binary. Returns undefined if the key does not exist.
 * @throws the errors of `ShiplogClient.getBytes`.
 */
export async function readValue(
  client: ShiplogClient,
  key: string,
  options?: ReadOptions,
): Promise<ReadValue<Value> | undefined> {
  const found = await client.getBytes(key, options);
  return found && { ...found, value: valueOf(Buffer.from(found.value)) };
}
