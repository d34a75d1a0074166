/** Tables as lines of JSON, as `shiplog export` writes them: keys in their order. */
import { type AccessOptions, openAccess } from '../../../lib/client/admin/access.ts';
import { ImportUpload } from '../../../lib/client/admin/import-upload.ts';
import { randomId } from '../../../lib/env/random.ts';
import { RealRandom } from '../../../lib/env/real-environment.ts';

const LINES_PER_PIECE = 2_000;

/** @param rowAt returns a key and a value in ASCII that need no escapes in JSON. */
export async function* linesOf(
  keys: number,
  rowAt: (index: number) => { readonly key: string; readonly value: string; readonly ttlS?: number },
): AsyncGenerator<Buffer> {
  for (let first = 0; first < keys; first += LINES_PER_PIECE) {
    let piece = '';
    for (let index = first; index < Math.min(keys, first + LINES_PER_PIECE); index += 1) {
      const { key, value, ttlS } = rowAt(index);
      const ttl = ttlS === undefined ? '' : `,"ttl":"${ttlS}s"`;
      piece += `{"key":"${key}","value":"${value}"${ttl}}\n`;
    }
    yield Buffer.from(piece, 'latin1');
  }
}

/** @throws Error unless so many lines took effect. */
export async function importAll(
  url: string,
  count: number,
  lines: AsyncIterable<Buffer>,
  access?: AccessOptions,
): Promise<void> {
  const { transport, clock } = openAccess(access);
  try {
    const { account, error } = await new ImportUpload({
      transport,
      clock,
      url,
      id: randomId(new RealRandom()),
      skip: 0,
      lines,
    }).run();
    if (error !== undefined) throw error;
    if (account.lines !== count) throw new Error(`${account.lines} of ${count} lines were imported`);
  } finally {
    await transport.close();
  }
}
