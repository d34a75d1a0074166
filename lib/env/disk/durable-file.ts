/**
 * Small files that are replaced as a whole: made aside, synced, renamed, directory synced.
 * The last line is a checksum, so a damaged file is refused instead of believed. Each says its format.
 */
import { crc32 } from 'node:zlib';
import { ShiplogError, isDiskFull } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';
import { isOutOfDescriptors } from './descriptor-reserve.ts';
import { type Disk, readWhole, writeFully } from './disk.ts';

const FORMAT = 1;

/** One such file of a running node. */
export class DurableJsonFile {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #name: string;
  /**
   * Told first where a write fails for more than a lack of space or descriptors: the disk can't be trusted
   * any more, whatever its caller makes of it.
   */
  onDiskFailed: (error: unknown) => void = () => {};
  #writing: Promise<void> = Promise.resolve();
  #isClosed = false;

  constructor(disk: Disk, directory: string, name: string) {
    this.#disk = disk;
    this.#directory = directory;
    this.#name = name;
  }

  /**
   * One write after another: two renames of one file must not overtake each other. `content` is asked when
   * its turn has come (undefined: nothing to write), and `onDurable` told before the next one's.
   * @throws DiskFullError, other errors of the disk; ShiplogError `stopping` after `close`.
   */
  write<Content extends object>(
    content: () => Content | undefined,
    onDurable: (content: Content) => void,
  ): Promise<void> {
    const writing = this.#writing.then(async () => {
      // Asked in any case: who is asked takes note of its turn.
      const value = content();
      if (value === undefined) return;
      if (this.#isClosed) {
        throw new ShiplogError('stopping', `this node has stopped: ${this.#name} stays as it is`);
      }
      try {
        await writeDurableJson(this.#disk, this.#directory, this.#name, value);
      } catch (error) {
        if (!isDiskFull(error) && !isOutOfDescriptors(error as NodeJS.ErrnoException)) {
          this.onDiskFailed(error);
        }
        throw error;
      }
      onDurable(value);
    });
    this.#writing = writing.catch(() => {});
    return writing;
  }

  /** Resolves when nothing is being written any more. The directory may be another process's then. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#writing;
  }
}

export async function writeDurableJson(
  disk: Disk,
  directory: string,
  name: string,
  value: object,
): Promise<void> {
  const text = `${JSON.stringify({ format: FORMAT, ...value }, null, 2)}\n`;
  const content = Buffer.from(`${text}crc32:${checksumOf(text)}\n`);
  const temporary = `${directory}/${name}.tmp`;
  await disk.remove(temporary);
  const file = await disk.open(temporary, { mode: 'create' });
  try {
    await writeFully(file, 0, content);
    await file.sync();
  } finally {
    await file.close();
  }
  await disk.rename(temporary, `${directory}/${name}`);
  await disk.syncDirectory(directory);
}

/**
 * Returns undefined where there is no such file.
 * @throws ShiplogError `data-directory-invalid` where it is damaged, or of a newer format.
 */
export async function readDurableJson(disk: Disk, directory: string, name: string): Promise<unknown> {
  const path = `${directory}/${name}`;
  if (!(await disk.exists(path))) return undefined;
  const content = (await readWhole(disk, path)).toString('utf8');
  const match = /^([\s\S]*\n)crc32:([0-9a-f]{8})\n$/.exec(content);
  if (match === null || checksumOf(match[1]!) !== match[2]) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path} is damaged: its checksum line does not fit its content; put back a copy of the file, ` +
        'or restore the node from a snapshot',
    );
  }
  const value = JSON.parse(match[1]!) as { readonly format?: unknown };
  // Lists of members and promises did not say it up to 0.2.
  const { format = FORMAT } = value;
  if (format !== FORMAT) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path} has format ${String(format)}, this program reads ${FORMAT}: it needs a newer Shiplog`,
    );
  }
  return value;
}

function checksumOf(text: string): string {
  return hex32(crc32(text));
}
