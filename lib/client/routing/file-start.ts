const PIECE_BYTES = 65_536;

/**
 * Reads a file or a pipe, but stops after `bytesMax + 1` bytes. So the caller can refuse a file that is too long, or
 * has no end.
 */
export function readFileStartSync(path: string, bytesMax: number): Buffer {
  const { openSync, readSync, closeSync } = process.getBuiltinModule('node:fs');
  const descriptor = openSync(path, 'r');
  try {
    const piece = Buffer.allocUnsafe(PIECE_BYTES);
    const pieces: Buffer[] = [];
    for (let bytes = 0; bytes <= bytesMax;) {
      const count = readSync(descriptor, piece, 0, Math.min(PIECE_BYTES, bytesMax + 1 - bytes), null);
      if (count === 0) break;
      pieces.push(Buffer.from(piece.subarray(0, count)));
      bytes += count;
    }
    return Buffer.concat(pieces);
  } finally {
    closeSync(descriptor);
  }
}

/** Works like `readFileStartSync`, without blocking. */
export async function readFileStart(path: string, bytesMax: number): Promise<Buffer> {
  const stream = process.getBuiltinModule('node:fs').createReadStream(path, { end: bytesMax });
  return Buffer.concat(await stream.toArray());
}
