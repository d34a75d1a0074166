/**
 * Reads a salvage file, which preserves operations that a node had to discard from its log.
 *
 * The file may be larger than memory. `open` verifies the whole file first, so that no caller acts on an
 * operation from a damaged file. `operations` then reads the file a second time.
 */
import { crc32 } from 'node:zlib';
import type { EpochHistory } from '../../protocol/epoch-history.ts';
import { hex32 } from '../../base/integers.ts';
import { KIB, LIMITS, MIB } from '../../base/limits.ts';
import { LineSplitter } from '../../base/line-splitter.ts';
import type { Disk } from '../../env/disk/disk.ts';
import {
  type SalvageFooter,
  type SalvageHeader,
  type SalvagedOperation,
  parseSalvageHeader,
  parseSalvageLine,
  salvageDamaged,
  salvageHistoryOf,
} from './salvage-file.ts';

const CHUNK_BYTES = 256 * KIB;
/**
 * A line longer than this counts as damage. The limit is the sum of:
 * - the largest key and value, times six, because JSON may escape one byte as `\u0000`;
 * - 16 MiB for the header line, which takes about 150 bytes per epoch.
 */
const LINE_BYTES_MAX = 6 * (LIMITS.valueBytesMax + LIMITS.keyBytesMax) + 16 * MIB;

export interface ReadOperation {
  readonly operation: SalvagedOperation;
  /** The file offset after this operation's line, for progress reports. */
  readonly endOffset: number;
}

export interface SalvageReaderOptions {
  /** Reports progress while `open` verifies the file. */
  readonly onProgress?: (doneBytes: number, totalBytes: number) => void;
  /** Receives each operation while `open` verifies the file. The file may still turn out to be damaged. */
  readonly onOperation?: (operation: SalvagedOperation) => void;
}

export class SalvageReader {
  readonly path: string;
  readonly header: SalvageHeader;
  /** The file's operations come from a discarded log. This is the epoch history of that log. */
  readonly history: EpochHistory;
  readonly sizeBytes: number;
  readonly operationCount: number;
  readonly #disk: Disk;

  private constructor(
    disk: Disk,
    path: string,
    header: SalvageHeader,
    sizeBytes: number,
    operationCount: number,
  ) {
    this.#disk = disk;
    this.path = path;
    this.header = header;
    this.history = salvageHistoryOf(path, header);
    this.sizeBytes = sizeBytes;
    this.operationCount = operationCount;
  }

  /**
   * @throws ShiplogError `data-directory-invalid`, naming the file, if it is truncated or damaged anywhere.
   */
  static async open(disk: Disk, path: string, options: SalvageReaderOptions = {}): Promise<SalvageReader> {
    let header: SalvageHeader | undefined;
    let footer: SalvageFooter | undefined;
    let checksum = 0;
    let operationCount = 0;
    let lineNumber = 0;
    let sizeBytes = 0;
    for await (const { bytes, endOffset, fileBytes } of linesOf(disk, path)) {
      if (footer !== undefined) throw salvageDamaged(path, 'it has data after its footer');
      const text = bytes.toString('utf8');
      lineNumber += 1;
      sizeBytes = endOffset;
      options.onProgress?.(endOffset, fileBytes);
      if (header === undefined) {
        header = parseSalvageHeader(path, text);
      } else {
        const line = parseSalvageLine(path, lineNumber, text);
        if (line.type === 'footer') {
          footer = line.footer;
          continue;
        }
        operationCount += 1;
        options.onOperation?.(line.operation);
      }
      checksum = crc32('\n', crc32(bytes, checksum));
    }
    if (header === undefined) throw salvageDamaged(path, 'it is empty');
    if (footer === undefined) {
      throw salvageDamaged(path, `it ends without a footer, after ${operationCount} operations: it was cut`);
    }
    if (footer.operations !== operationCount) {
      throw salvageDamaged(
        path,
        `it holds ${operationCount} operations, its footer says ${footer.operations}`,
      );
    }
    if (footer.crc32 !== hex32(checksum)) {
      throw salvageDamaged(
        path,
        `its lines have the checksum ${hex32(checksum)}, its footer says ${footer.crc32}`,
      );
    }
    return new SalvageReader(disk, path, header, sizeBytes, operationCount);
  }

  /** Yields the operations in file order. */
  async *operations(): AsyncGenerator<ReadOperation, void> {
    let lineNumber = 0;
    for await (const { bytes, endOffset } of linesOf(this.#disk, this.path)) {
      lineNumber += 1;
      if (lineNumber === 1) continue;
      const line = parseSalvageLine(this.path, lineNumber, bytes.toString('utf8'));
      if (line.type === 'operation') yield { operation: line.operation, endOffset };
    }
  }
}

/**
 * Reads only the header and the footer of a salvage file, which is enough to list it.
 * @throws ShiplogError `data-directory-invalid`, naming the file, if either is missing or damaged.
 */
export async function readSalvageEnds(
  disk: Disk,
  path: string,
): Promise<{ readonly header: SalvageHeader; readonly footer: SalvageFooter; readonly sizeBytes: number }> {
  let header: SalvageHeader | undefined;
  for await (const { bytes } of linesOf(disk, path)) {
    header = parseSalvageHeader(path, bytes.toString('utf8'));
    break;
  }
  if (header === undefined) throw salvageDamaged(path, 'it is empty');
  const { tail, sizeBytes } = await readTail(disk, path);
  const lastLine = /(?:^|\n)(\{"footer":.*\})\n$/.exec(tail)?.[1];
  const line = lastLine === undefined ? undefined : parseSalvageLine(path, 0, lastLine);
  if (line?.type !== 'footer') throw salvageDamaged(path, 'it ends without a footer: it was cut');
  return { header, footer: line.footer, sizeBytes };
}

const TAIL_BYTES = 512;

async function readTail(
  disk: Disk,
  path: string,
): Promise<{ readonly tail: string; readonly sizeBytes: number }> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    const sizeBytes = await file.size();
    const bytes = Buffer.alloc(Math.min(TAIL_BYTES, sizeBytes));
    const count = await file.readAt(sizeBytes - bytes.length, bytes);
    return { tail: bytes.toString('utf8', 0, count), sizeBytes };
  } finally {
    await file.close();
  }
}

interface Line {
  /** The line without its newline. The bytes are valid until the next line is read. */
  readonly bytes: Buffer;
  readonly endOffset: number;
  /** The size of the whole file. */
  readonly fileBytes: number;
}

async function* linesOf(disk: Disk, path: string): AsyncGenerator<Line, void> {
  const file = await disk.open(path, { mode: 'read' });
  try {
    const fileBytes = await file.size();
    const chunk = Buffer.alloc(CHUNK_BYTES);
    const splitter = new LineSplitter({
      lineBytesMax: LINE_BYTES_MAX,
      tooLong: () => salvageDamaged(path, `it has a line of more than ${LINE_BYTES_MAX} bytes`),
    });
    let endOffset = 0;
    for (let offset = 0; ;) {
      const count = await file.readAt(offset, chunk);
      if (count === 0) break;
      for (const bytes of splitter.lines(chunk.subarray(0, count))) {
        endOffset += bytes.length + 1;
        yield { bytes, endOffset, fileBytes };
      }
      offset += count;
    }
    if (splitter.end() !== undefined) throw salvageDamaged(path, 'its last line has no end: it was cut');
  } finally {
    await file.close();
  }
}
