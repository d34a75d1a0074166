/** Streams an import from a replica's client to the primary, and counts the lines that have left. */
import { drainAfter } from '../connection/lingering-close.ts';
import type { HttpContext, RouteOptions } from '../http-context.ts';
import { RequestChunks } from '../request/request-chunks.ts';
import type { BulkRelay } from './bulk-relay.ts';

const NEWLINE = 0x0a;

export async function relayImport(
  ctx: HttpContext,
  relay: BulkRelay,
  skip: number,
  options: RouteOptions,
): Promise<void> {
  // The primary should be the first to time out a slow client, because it knows exactly what it has written.
  const body = new RequestChunks(ctx.req, { clock: options.clock, idleMs: 2 * options.bodyIdleMs() });
  let sentLines = 0;

  async function* chunks(): AsyncGenerator<Uint8Array> {
    if (ctx.req.headers.expect !== undefined) ctx.res.writeContinue();
    let hasOpenLine = false;
    for (let chunk = await body.next(); chunk !== undefined; chunk = await body.next()) {
      for (let at = chunk.indexOf(NEWLINE); at !== -1; at = chunk.indexOf(NEWLINE, at + 1)) sentLines += 1;
      hasOpenLine = chunk.at(-1) !== NEWLINE;
      yield chunk;
    }
    if (hasOpenLine) sentLines += 1;
  }

  const stop = (): void => body.stop(new Error('the import has ended'));
  try {
    await relay.run({
      chunks: chunks(),
      uncertainty: (reported) => {
        // No line may leave after the count.
        stop();
        return { lines: reported?.['lines'] ?? skip, uncertainThroughLine: Math.max(skip, sentLines) };
      },
    });
  } finally {
    stop();
  }
  if (ctx.res.headersSent && !ctx.req.complete) drainAfter(ctx.req, options);
}
