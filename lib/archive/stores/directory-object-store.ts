/**
 * An archive in a directory, which several processes or machines may share. Each object is a file, whose path
 * is the object's name.
 *
 * A put writes and syncs a file in `.incoming`, and then renames it into place. A crash may leave such a file
 * behind. Its name begins with the time of the put, so that a later put can tell that it is abandoned.
 */
import { dirname } from 'node:path';
import { unlessAborted } from '../../base/async/unless-aborted.ts';
import { assert } from '../../base/errors.ts';
import { LIMITS, MIB } from '../../base/limits.ts';
import { DiskLane } from '../../env/disk/disk-lane.ts';
import { type Disk, makeDurableDirectory, readWhole, writeFully } from '../../env/disk/disk.ts';
import type { Environment } from '../../env/environment.ts';
import { type Random, randomId } from '../../env/random.ts';
import { isMissing } from '../../env/system-error.ts';
import type { Clock } from '../../env/time/clock.ts';
import { TimeLimit } from '../../env/time/time-limit.ts';
import { type ListedObject, OBJECT_BYTES_MAX, type ObjectStore } from '../object-store.ts';
import { formatArchiveUrl } from './archive-location.ts';
import { assertObjectName, assertPrefix, byName, isObjectName } from './object-names.ts';
import { callStore } from './object-store-error.ts';

const INCOMING = '.incoming';
const ABANDONED_AFTER_MS = 3_600_000;
/** A caller waits this long for a disk that hangs, such as a network file system whose server is gone. */
const TIMEOUT_MS = 120_000;
/** The archive leaves this much of its disk free, because a node may keep its data on the same disk. */
const FREE_BYTES_MIN = LIMITS.diskFreeBytesForReaders;
/** A listing lets other calls use the disk after this many entries. */
const ENTRIES_PER_STEP = 256;

export class DirectoryObjectStore implements ObjectStore {
  readonly url: string;
  readonly #clock: Clock;
  readonly #disk: Disk;
  readonly #random: Random;
  readonly #root: string;
  readonly #lane = new DiskLane();
  #nextSweepMs = -Infinity;
  #requiredPrefix: string | undefined;
  #rootMark: string | undefined;

  /** The first put creates `directory`, which is an absolute path. */
  constructor({ clock, disk, random }: Omit<Environment, 'transport'>, directory: string) {
    this.url = formatArchiveUrl({ kind: 'directory', path: directory });
    this.#clock = clock;
    this.#disk = disk;
    this.#random = random;
    this.#root = directory;
  }

  async put(name: string, body: Uint8Array, signal: AbortSignal): Promise<void> {
    assertObjectName(name);
    assert(body.length <= OBJECT_BYTES_MAX, `${name} has ${body.length} bytes, too many for an object`);
    await callStore(`store ${name} in ${this.url}`, signal, () =>
      this.#onDisk(signal, () => this.#write(name, body)),
    );
  }

  async get(name: string, signal: AbortSignal): Promise<Buffer | null> {
    assertObjectName(name);
    return await callStore(`read ${name} from ${this.url}`, signal, () =>
      this.#onDisk(signal, () => this.#read(name)),
    );
  }

  async list(prefix: string, signal: AbortSignal): Promise<readonly ListedObject[]> {
    assertPrefix(prefix);
    const objects: ListedObject[] = [];
    await callStore(
      prefix === '' ? `list ${this.url}` : `list ${prefix} in ${this.url}`,
      signal,
      async () => {
        await this.#collect(prefix, objects, signal);
        await this.#onDisk(signal, () => this.#checkMounted(prefix));
      },
    );
    return objects.sort(byName);
  }

  async delete(name: string, signal: AbortSignal): Promise<void> {
    assertObjectName(name);
    await callStore(`delete ${name} from ${this.url}`, signal, () =>
      this.#onDisk(signal, () => this.#remove(name)),
    );
  }

  requireFolder(prefix: string, rootMark: string | undefined): void {
    this.#requiredPrefix = prefix;
    this.#rootMark ??= rootMark;
  }

  get rootMark(): string | undefined {
    return this.#rootMark;
  }

  async #checkMounted(name: string): Promise<void> {
    const prefix = this.#requiredPrefix;
    if (prefix === undefined || !name.startsWith(prefix)) return;
    const rootMark = await this.#readRootMark();
    // The root's mark is the one that was read while the folder existed. So the same file system is still mounted,
    // even if the folder has been deleted since.
    if (rootMark !== undefined && rootMark === this.#rootMark) return;
    const folder = `${this.#root}/${prefix.slice(0, -1)}`;
    if (!(await this.#disk.exists(folder))) {
      throw new Error(
        "the folder with this cluster's history is missing. Mount the archive's file system; or, to begin a " +
          `new history, create ${folder} as the node's user`,
      );
    }
    // If the file system was mounted just now, the first mark is that of the bare mount point.
    if (rootMark === (await this.#readRootMark())) this.#rootMark = rootMark;
  }

  async #readRootMark(): Promise<string | undefined> {
    const root = await this.#disk.describe(this.#root);
    return root?.kind === 'directory' ? root.mark : undefined;
  }

  /** A call to the disk can't be cancelled. If the caller gives up, the work goes on and keeps the lane. */
  async #onDisk<Result>(signal: AbortSignal, work: () => Promise<Result>): Promise<Result> {
    const timeout = (): Error => new Error(`its disk has not answered within ${TIMEOUT_MS / 1_000} s`);
    const limit = new TimeLimit(this.#clock, signal, timeout);
    limit.restart(TIMEOUT_MS);
    try {
      const result = await unlessAborted(this.#lane.run(limit.signal, work), limit.signal);
      limit.signal.throwIfAborted();
      return result as Result;
    } finally {
      limit.end();
    }
  }

  async #write(name: string, body: Uint8Array): Promise<void> {
    const incoming = `${this.#root}/${INCOMING}`;
    await this.#checkMounted(name);
    await makeDurableDirectory(this.#disk, incoming);
    await this.#sweep(incoming);
    await this.#checkRoom(body.length);
    const temporary = `${incoming}/${this.#clock.wallMs()}-${randomId(this.#random)}`;
    try {
      await writeSynced(this.#disk, temporary, body);
      // The mount may have gone during the write, and the next call would create the required folder.
      await this.#checkMounted(name);
      await this.#disk.makeDirectory(dirname(`${this.#root}/${name}`));
      await this.#disk.rename(temporary, `${this.#root}/${name}`);
    } catch (error) {
      // The first error is the one to report. If the file stays, a later sweep removes it.
      await this.#disk.remove(temporary).catch(() => {});
      throw error;
    }
    // All folders on the way are synced, because a process that made one of them may have ended before its sync.
    for (const folder of [...this.#foldersOf(name), this.#root]) await this.#disk.syncDirectory(folder);
  }

  /** Removes the files of puts that a crash has interrupted. */
  async #sweep(incoming: string): Promise<void> {
    if (this.#clock.monotonicMs() < this.#nextSweepMs) return;
    this.#nextSweepMs = this.#clock.monotonicMs() + ABANDONED_AFTER_MS;
    for (const file of await this.#disk.list(incoming)) {
      const ageMs = this.#clock.wallMs() - Number.parseInt(file, 10);
      if (ageMs > ABANDONED_AFTER_MS) await this.#disk.remove(`${incoming}/${file}`);
    }
  }

  async #checkRoom(sizeBytes: number): Promise<void> {
    const freeBytes = await this.#disk.freeBytes(this.#root);
    if (freeBytes - sizeBytes >= FREE_BYTES_MIN) return;
    throw new Error(
      `its disk has ${Math.floor(freeBytes / MIB)} MiB free, and the archive leaves the last ` +
        `${FREE_BYTES_MIN / MIB} MiB unused; free some space, or lower archiveRetention or archiveMaxBytes`,
    );
  }

  async #read(name: string): Promise<Buffer | null> {
    const path = `${this.#root}/${name}`;
    const entry = await this.#disk.describe(path);
    await this.#checkMounted(name);
    if (entry?.kind !== 'file') return null;
    if (entry.sizeBytes > OBJECT_BYTES_MAX) {
      throw new Error(`it has ${entry.sizeBytes} bytes, expected at most ${OBJECT_BYTES_MAX}`);
    }
    try {
      return await readWhole(this.#disk, path);
    } catch (error) {
      if (isMissing(error)) return null;
      throw error;
    }
  }

  async #collect(prefix: string, objects: ListedObject[], signal: AbortSignal): Promise<void> {
    const path = `${this.#root}/${prefix}`;
    const entries = await this.#onDisk(signal, () => this.#disk.list(path)).catch((error: unknown) => {
      // A prefix may name a file. A file in place of the whole archive is the user's mistake.
      if (prefix !== '' && isMissing(error)) return [];
      throw error;
    });
    const names = entries.filter(isObjectName).map((entry) => prefix + entry);
    const folders: string[] = [];
    for (let first = 0; first < names.length; first += ENTRIES_PER_STEP) {
      await this.#onDisk(signal, async () => {
        for (const name of names.slice(first, first + ENTRIES_PER_STEP)) {
          const entry = await this.#disk.describe(`${this.#root}/${name}`);
          if (entry?.kind === 'file') objects.push({ name, sizeBytes: entry.sizeBytes });
          if (entry?.kind === 'directory') folders.push(name);
        }
      });
    }
    for (const folder of folders) await this.#collect(`${folder}/`, objects, signal);
  }

  /** Removes the file, and the folders that this leaves empty. */
  async #remove(name: string): Promise<void> {
    const path = `${this.#root}/${name}`;
    if ((await this.#disk.describe(path))?.kind !== 'file') return;
    await this.#disk.remove(path);
    // Callers rely on the order of their deletes. A manifest must not return after a crash without its parts.
    await this.#disk.syncDirectory(dirname(path));
    for (const folder of this.#foldersOf(name)) {
      if (`${folder}/` === `${this.#root}/${this.#requiredPrefix}`) break;
      if (!(await this.#disk.removeIfEmpty(folder))) break;
    }
  }

  /** Returns the paths of the folders between an object and the root, innermost first. */
  #foldersOf(name: string): string[] {
    const folders: string[] = [];
    for (let folder = dirname(name); folder !== '.'; folder = dirname(folder)) {
      folders.push(`${this.#root}/${folder}`);
    }
    return folders;
  }
}

async function writeSynced(disk: Disk, path: string, body: Uint8Array): Promise<void> {
  const file = await disk.open(path, { mode: 'create' });
  try {
    await writeFully(file, 0, body);
    await file.sync();
  } finally {
    await file.close();
  }
}
