/**
 * Stores in failover.json what this node knows about automatic failover: the latest leader record, the pause,
 * and whether the record binds this node as the primary.
 *
 * A change takes effect in memory at once, and is durable after `save`.
 */
import * as v from 'valibot';
import type { Disk } from '../../env/disk/disk.ts';
import { DurableJsonFile, readValidatedJson } from '../../env/disk/durable-file.ts';
import type { DataDirectory } from '../../storage/directory/data-directory.ts';
import type { Identity } from '../../storage/directory/identity.ts';
import { LEADER_RECORD, type LeaderRecord, isNewer } from './leader-record.ts';
import { NEVER_PAUSED, PAUSE, type Pause, isLaterPause } from './pause.ts';

interface Content {
  /** The URL of the arbiter that `record` and `binding` refer to. */
  readonly arbiter: string;
  readonly record: LeaderRecord | null;
  readonly pause: Pause;
  readonly binding: Binding | null;
  /** The mark of `step/long-leases`. */
  readonly hasLongLeases?: boolean | undefined;
}

/** Says that this node, whenever it is the primary, must wait for the holders before it acknowledges. */
interface Binding {
  /**
   * The value of `Identity.copiedMs` at the time. Another value shows that the directory was copied since.
   */
  readonly copiedMs: number | null;
}

const CONTENT = v.object({
  arbiter: v.string(),
  record: v.nullable(LEADER_RECORD),
  pause: PAUSE,
  binding: v.nullable(v.object({ copiedMs: v.nullable(v.number()) })),
  hasLongLeases: v.optional(v.boolean()),
});

const FILE_NAME = 'failover.json';

export class FailoverFile {
  readonly #file: DurableJsonFile;
  /** The URL of the arbiter in the node's configuration. */
  readonly #arbiter: string;
  #content: Content;
  #saved: Content;

  private constructor(file: DurableJsonFile, content: Content, arbiter: string) {
    this.#arbiter = arbiter;
    this.#file = file;
    this.#content = content;
    this.#saved = content;
  }

  /**
   * Reads the file. If it refers to another arbiter, only the pause is kept, except on a bound primary: a
   * holder may still take over through that arbiter. `planHolders` decides when the binding moves.
   */
  static async load(
    disk: Disk,
    { path, identity }: Pick<DataDirectory, 'path' | 'identity'>,
    arbiter: string,
  ): Promise<FailoverFile> {
    const stored = await readValidatedJson(disk, path, FILE_NAME, CONTENT);
    const blank = { arbiter, record: null, pause: stored?.pause ?? NEVER_PAUSED, binding: null };
    const isStillBound = identity.role === 'primary' && stored?.binding != null;
    const content =
      stored?.arbiter === arbiter || isStillBound
        ? stored
        : { ...blank, hasLongLeases: stored?.hasLongLeases };
    return new FailoverFile(new DurableJsonFile(disk, path, FILE_NAME), content, arbiter);
  }

  /** The URL of the arbiter that binds this node, if the configuration names another one by now. */
  get formerArbiter(): string | undefined {
    return this.#content.arbiter === this.#arbiter ? undefined : this.#content.arbiter;
  }

  isCopiedSinceBinding({ copiedMs }: Identity): boolean {
    return this.binding !== null && this.binding.copiedMs !== (copiedMs ?? null);
  }

  /**
   * Returns the latest leader record of the given cluster that this node has read, written or been told of.
   */
  recordOf(clusterId: string | null): LeaderRecord | null {
    const { record } = this.#content;
    return record?.clusterId === clusterId ? record : null;
  }

  get pause(): Pause {
    return this.#content.pause;
  }

  get savedPause(): Pause {
    return this.#saved.pause;
  }

  get binding(): Binding | null {
    return this.#content.binding;
  }

  get isBindingSaved(): boolean {
    return this.#content.binding === this.#saved.binding;
  }

  get hasLongLeases(): boolean {
    return this.#content.hasLongLeases === true;
  }

  set hasLongLeases(hasLongLeases: boolean) {
    if (hasLongLeases !== this.hasLongLeases) this.#content = { ...this.#content, hasLongLeases };
  }

  get isSaved(): boolean {
    return this.#content === this.#saved;
  }

  /** Keeps a leader record of this node's cluster, unless a newer one is known. */
  noteRecord(record: LeaderRecord): void {
    const known = this.recordOf(record.clusterId);
    if (known === null || isNewer(record, known)) this.#content = { ...this.#content, record };
    this.notePause(record.pause);
  }

  /** Keeps a pause or a resume, unless a later one is known. */
  notePause(pause: Pause): void {
    if (isLaterPause(pause, this.pause)) this.#content = { ...this.#content, pause };
  }

  /** Binds this node to the configured arbiter, or with null releases it. */
  setBinding(binding: Binding | null): void {
    if (binding?.copiedMs === this.binding?.copiedMs && this.formerArbiter === undefined) return;
    this.#content = { ...this.#content, arbiter: this.#arbiter, binding };
  }

  /** Writes the file if it is out of date. Changes that arrive during one write share the next write. */
  save(): Promise<void> {
    return this.#file.writeLatest(
      () => (this.isSaved ? undefined : this.#content),
      (content) => (this.#saved = content),
    );
  }

  set onDiskFailed(listener: DurableJsonFile['onDiskFailed']) {
    this.#file.onDiskFailed = listener;
  }

  /** Closes the file: see `DurableJsonFile.close`. */
  close(): Promise<void> {
    return this.#file.close();
  }
}
