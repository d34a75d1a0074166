import { promisify } from 'node:util';
import { type ZstdOptions, constants, zstdCompress, zstdCompressSync } from 'node:zlib';

/** Compresses the content of an object. The content must not change until the result is there. */
export type Compress = (content: Buffer) => Buffer | Promise<Buffer>;

/** Compresses in Node's thread pool, so that requests go on meanwhile. */
export function compressInThread(content: Buffer): Promise<Buffer> {
  return promisify(zstdCompress)(content, optionsFor(content));
}

/** Compresses on the calling thread. A node with a simulated clock can't wait for another thread. */
export function compressAtOnce(content: Buffer): Buffer {
  return zstdCompressSync(content, optionsFor(content));
}

function optionsFor(content: Buffer): ZstdOptions {
  return {
    // Each chunk of output costs a round trip to the thread.
    chunkSize: Math.max(constants.Z_DEFAULT_CHUNK, content.length >> 4),
    params: { [constants.ZSTD_c_compressionLevel]: 1, [constants.ZSTD_c_checksumFlag]: 1 },
  };
}
