import { once } from 'node:events';
import type { Writable } from 'node:stream';
import { unlessAborted } from '../../base/async/unless-aborted.ts';

/**
 * Streams large results with backpressure. It returns early if the reader closes the stream, as `| head`
 * does.
 */
export async function writeResults(
  results: Writable,
  chunks: AsyncIterable<string | Uint8Array>,
): Promise<void> {
  const gone = new AbortController();
  results.once('error', () => gone.abort());
  for await (const chunk of chunks) {
    if (gone.signal.aborted) return;
    if (!results.write(chunk)) await unlessAborted(once(results, 'drain'), gone.signal);
  }
}
