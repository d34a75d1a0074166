/**
 * Reads response bodies, and stops when a signal aborts. `fetch` alone is not enough: on Node.js 20 it
 * ignores the signal once the request has been garbage-collected.
 */

/**
 * Decodes response bodies and keeps a leading byte order mark, which may be part of a stored value.
 * `Response.text` would drop the mark.
 */
const UTF8 = new TextDecoder('utf-8', { ignoreBOM: true });

/** Returns a function that reads the body's next chunk, or undefined at the end. */
export function chunksOf<Chunk>(
  body: ReadableStream<Chunk> | null,
  signal: AbortSignal,
): () => Promise<Chunk | undefined> {
  const reader = body?.getReader();
  signal.addEventListener('abort', () => void reader?.cancel().catch(() => {}));
  return async () => {
    const next = await reader?.read();
    signal.throwIfAborted();
    return next?.value;
  };
}

export async function textOf({ body }: Response, signal: AbortSignal): Promise<string> {
  const chunks: Uint8Array<ArrayBuffer>[] = [];
  const next = chunksOf<Uint8Array<ArrayBuffer>>(body, signal);
  for (let chunk; (chunk = await next());) chunks.push(chunk);
  return UTF8.decode(chunks.length > 1 ? await new Blob(chunks).arrayBuffer() : chunks[0]);
}
