/**
 * Small JSON files that are replaced atomically: write a temporary file, sync it, rename it, and sync the
 * directory. Each file has a format number, and ends with a checksum line so that damage is detected.
 */
import { crc32 } from 'node:zlib';
import * as v from 'valibot';
import { ShiplogError, isDiskFull } from '../../base/errors.ts';
import { hex32 } from '../../base/integers.ts';
import { isOutOfDescriptors } from './descriptor-reserve.ts';
import { type Disk, readWhole, writeFully } from './disk.ts';

const FORMAT = 1;

/** A durable JSON file that a running node rewrites. This class serializes the writes. */
export class DurableJsonFile {
  readonly #disk: Disk;
  readonly #directory: string;
  readonly #name: string;
  /**
   * Called when a failed write shows that the disk can no longer be trusted, before `write` rejects. Running
   * out of space or file descriptors does not count.
   */
  onDiskFailed: (error: unknown) => void = () => {};
  #writing: Promise<void> = Promise.resolve();
  /** The write that `writeLatest` has queued and that has not started yet. */
  #queuedLatest: Promise<void> | undefined;
  #isClosed = false;

  constructor(disk: Disk, directory: string, name: string) {
    this.#disk = disk;
    this.#directory = directory;
    this.#name = name;
  }

  /**
   * Queues a write of the file. Writes run one at a time, so an older version never replaces a newer one.
   * @param content is called when the write starts. It returns what to write, or undefined to skip the write.
   * @param onDurable is called once the write is durable, before the next write starts.
   * @throws DiskFullError or another disk error.
   * @throws ShiplogError `stopping` if the file is closed.
   */
  write<Content extends object>(
    content: () => Content | undefined,
    onDurable: (content: Content) => void,
  ): Promise<void> {
    const writing = this.#writing.then(async () => {
      // Call `content` even if the file is closed. Callers rely on this call to learn that their write is no
      // longer queued.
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

  /**
   * Like `write`, but all calls that arrive before the write starts share it, so at most one write is queued.
   * The shared write uses the callbacks of the first call. `content` must therefore return the latest state.
   */
  writeLatest<Content extends object>(
    content: () => Content | undefined,
    onDurable: (content: Content) => void,
  ): Promise<void> {
    this.#queuedLatest ??= this.write(() => {
      this.#queuedLatest = undefined;
      return content();
    }, onDurable);
    return this.#queuedLatest;
  }

  /** Refuses further writes, and waits for the running one. Another process may then use the directory. */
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
 * Reads a durable JSON file, or returns undefined if it does not exist.
 * @throws ShiplogError `data-directory-invalid` if the file is damaged or has a newer format.
 */
export async function readDurableJson(
  disk: Disk,
  directory: string,
  name: string,
  formatMax = FORMAT,
): Promise<unknown> {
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
  // Up to release 0.2, members.json and promises.json had no format number.
  const { format = FORMAT } = value;
  if (format !== FORMAT && format !== formatMax) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path} has format ${String(format)}, this program reads ${formatMax}: it needs a newer Shiplog`,
    );
  }
  return value;
}

/**
 * Like `readDurableJson`, but also validates the content and drops unknown fields.
 * @throws ShiplogError `data-directory-invalid` if the content does not fit the schema.
 */
export async function readValidatedJson<Output>(
  disk: Disk,
  directory: string,
  name: string,
  schema: v.GenericSchema<unknown, Output>,
): Promise<Output | undefined> {
  const value = await readDurableJson(disk, directory, name);
  if (value === undefined) return undefined;
  const result = v.safeParse(schema, value, { abortEarly: true });
  if (result.success) return result.output;
  throw new ShiplogError(
    'data-directory-invalid',
    `${directory}/${name} is damaged: its field ${v.getDotPath(result.issues[0])} is invalid; ` +
      'put back a copy of the file, or restore the node from a snapshot',
  );
}

function checksumOf(text: string): string {
  return hex32(crc32(text));
}
