/**
 * Reads bodies until a signal aborts. `fetch` alone is not enough for that: on Node.js 20 it forgets the
 * signal once the request is garbage.
 */

/** A value may begin with a byte order mark, which `Response.text` drops. */
const UTF8 = new TextDecoder('utf-8', { ignoreBOM: true });

/** @returns the function that gives the next piece, or undefined at the end. */
export function piecesOf<Piece>(
  body: ReadableStream<Piece> | null,
  signal: AbortSignal,
): () => Promise<Piece | undefined> {
  const reader = body?.getReader();
  signal.addEventListener('abort', () => void reader?.cancel().catch(() => {}));
  return async () => {
    const next = await reader?.read();
    signal.throwIfAborted();
    return next?.value;
  };
}

export async function textOf({ body }: Response, signal: AbortSignal): Promise<string> {
  const pieces: Uint8Array<ArrayBuffer>[] = [];
  const next = piecesOf<Uint8Array<ArrayBuffer>>(body, signal);
  for (let piece; (piece = await next());) pieces.push(piece);
  return UTF8.decode(pieces.length > 1 ? await new Blob(pieces).arrayBuffer() : pieces[0]);
}
