/**
 * Entries in a directory that the processes of one machine share. Each entry is a subdirectory:
 *
 *   record/ID.json       a text, which never changes
 *   record/current-ID    an empty file, whose name says which text is the current one
 *
 * A write syncs its text under a new random id, and then renames `current-OLD` to `current-NEW`. Only one
 * rename of a name can succeed, and no id returns. The first write renames a complete directory into place,
 * which fails if an entry is there. No process ever holds a lock, so one that is frozen or killed in the
 * middle of a write holds up no other.
 */
import { DiskLane } from '../../env/disk/disk-lane.ts';
import { type Disk, makeDurableDirectory, readWhole, writeFully } from '../../env/disk/disk.ts';
import { type Random, randomId } from '../../env/random.ts';
import { isMissing } from '../../env/system-error.ts';
import type { ConditionalStore, Entry } from '../conditional-store.ts';

const MARKER_PREFIX = 'current-';
const TEXT_SUFFIX = '.json';
/** A read starts again if a write of another process gets in its way. */
const READ_ATTEMPTS_MAX = 20;

/** The tag of an entry is the id of its text. */
export class DirectoryStore implements ConditionalStore<string> {
  readonly #disk: Disk;
  readonly #random: Random;
  readonly #directory: string;
  readonly #lane = new DiskLane();
  /** Holds for each path the last entry that this process has read and knows to be durable. */
  readonly #durable = new Map<string, Entry<string>>();

  constructor({ disk, random }: { readonly disk: Disk; readonly random: Random }, directory: string) {
    this.#disk = disk;
    this.#random = random;
    this.#directory = directory;
  }

  get(key: string, signal: AbortSignal): Promise<Entry<string> | null> {
    return this.#lane.run(signal, () => this.#read(`${this.#directory}/${key}`));
  }

  put(key: string, text: string, expectedId: string | null, signal: AbortSignal): Promise<boolean> {
    const path = `${this.#directory}/${key}`;
    return this.#lane.run(signal, () =>
      expectedId === null ? this.#create(path, text) : this.#replace(path, text, expectedId),
    );
  }

  async #read(path: string): Promise<Entry<string> | null> {
    for (let attempt = 0; attempt < READ_ATTEMPTS_MAX; attempt += 1) {
      const names = await this.#disk.list(path);
      if (names.length === 0) return null;
      const markers = names.filter((name) => name.startsWith(MARKER_PREFIX));
      if (markers.length !== 1) continue;
      const id = markers[0]!.slice(MARKER_PREFIX.length);
      // The text of an id never changes.
      const known = this.#durable.get(path);
      if (known?.tag === id && names.includes(`${id}${TEXT_SUFFIX}`)) return known;
      try {
        const text = (await readWhole(this.#disk, `${path}/${id}${TEXT_SUFFIX}`)).toString();
        await this.#makeDurable(path);
        this.#durable.set(path, { text, tag: id });
        return { text, tag: id };
      } catch (error) {
        if (!isMissing(error)) throw error;
      }
    }
    throw new Error(
      `${path} is damaged: expected exactly one file ${MARKER_PREFIX}ID, and the file ID${TEXT_SUFFIX}; ` +
        'remove this directory, and the primary makes it again',
    );
  }

  /** The writer may not have synced its rename yet. A power cut must not undo what a reader has acted on. */
  async #makeDurable(path: string): Promise<void> {
    await this.#disk.syncDirectory(path);
    await this.#disk.syncDirectory(this.#directory);
  }

  async #create(path: string, text: string): Promise<boolean> {
    const id = randomId(this.#random);
    const draft = `${path}.draft-${id}`;
    await makeDurableDirectory(this.#disk, draft);
    try {
      await this.#writeFile(`${draft}/${id}${TEXT_SUFFIX}`, text);
      await this.#writeFile(`${draft}/${MARKER_PREFIX}${id}`, '');
      await this.#disk.syncDirectory(draft);
      await this.#disk.rename(draft, path);
    } catch (error) {
      await this.#disk.remove(draft);
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENOTEMPTY' || code === 'EEXIST') return false;
      throw error;
    }
    await this.#disk.syncDirectory(this.#directory);
    return true;
  }

  async #replace(path: string, text: string, expectedId: string): Promise<boolean> {
    const id = randomId(this.#random);
    const textFile = `${path}/${id}${TEXT_SUFFIX}`;
    // If the rename below succeeds, each text in this list is outdated, or belongs to a write that has lost.
    const earlierTexts = (await this.#disk.list(path)).filter((name) => name.endsWith(TEXT_SUFFIX));
    try {
      await this.#writeFile(textFile, text);
      await this.#disk.syncDirectory(path);
      await this.#disk.rename(`${path}/${MARKER_PREFIX}${expectedId}`, `${path}/${MARKER_PREFIX}${id}`);
    } catch (error) {
      // After any other error the rename may have happened, so the text stays for the next write to remove.
      if (!isMissing(error)) throw error;
      await this.#disk.remove(textFile);
      return false;
    }
    await this.#disk.syncDirectory(path);
    for (const name of earlierTexts) await this.#disk.remove(`${path}/${name}`);
    return true;
  }

  async #writeFile(path: string, text: string): Promise<void> {
    const file = await this.#disk.open(path, { mode: 'create' });
    try {
      await writeFully(file, 0, Buffer.from(text));
      await file.sync();
    } finally {
      await file.close();
    }
  }
}
