/**
 * Stores this node's votes, and the highest position that the primary has announced to it. Both are on disk
 * before this node reports them to another node.
 *
 * A vote ends when its target, the node to be promoted, withdraws it. It also ends when this node's log
 * reaches the vote's epoch or a later one.
 *
 * A new vote does not end an older one, even for the same target. The older promotion may have succeeded and
 * still depend on its vote, and the new promotion may fail.
 */
import * as v from 'valibot';
import { ID, WHOLE_NUMBER } from '../../base/schema.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { DurableJsonFile, readValidatedJson } from '../../env/disk/durable-file.ts';

/**
 * A vote for the target to open `epoch`. There are two kinds:
 * - `failover`: the voter stops confirming writes of earlier epochs.
 * - `switchover`: only the target votes, for itself. It opens `epoch` once it has received the old primary's
 *   epoch-end record, which names that epoch.
 */
export interface Vote {
  readonly kind: 'switchover' | 'failover';
  readonly epoch: EpochRef;
  readonly targetNodeId: string;
  readonly targetUrl: string;
}

export interface AnnouncedPosition {
  readonly epoch: EpochRef;
  readonly lsn: number;
  readonly primaryNodeId: string;
}

interface Content {
  /** The open votes, oldest first, which is also the order of their epoch numbers. */
  readonly promises: readonly Vote[];
  readonly heard: AnnouncedPosition | null;
  /** The highest epoch number that this node has ever voted for. A new vote needs a higher number. */
  readonly numberMax: number;
}

export const EPOCH_REF = v.object({ number: v.pipe(v.number(), v.safeInteger()), id: ID });

export const VOTE = v.object({
  kind: v.picklist(['switchover', 'failover']),
  epoch: EPOCH_REF,
  targetNodeId: ID,
  targetUrl: v.string(),
});

export const ANNOUNCED_POSITION = v.object({ epoch: EPOCH_REF, lsn: WHOLE_NUMBER, primaryNodeId: ID });

const CONTENT = v.object({
  promises: v.array(VOTE),
  heard: v.nullable(ANNOUNCED_POSITION),
  numberMax: WHOLE_NUMBER,
});

const FILE_NAME = 'promises.json';

export class VoteBook {
  readonly #file: DurableJsonFile;
  #nodeId: string;
  #content: Content;
  /** Cleared when its save starts. */
  #unsaved: AnnouncedPosition | undefined;
  #saving: Promise<void> = Promise.resolve();

  private constructor(file: DurableJsonFile, nodeId: string, content: Content) {
    this.#file = file;
    this.#nodeId = nodeId;
    this.#content = content;
  }

  static async load(disk: Disk, directory: string, nodeId: string): Promise<VoteBook> {
    const stored = await readValidatedJson(disk, directory, FILE_NAME, CONTENT);
    return new VoteBook(
      new DurableJsonFile(disk, directory, FILE_NAME),
      nodeId,
      stored ?? { promises: [], heard: null, numberMax: 0 },
    );
  }

  get votes(): readonly Vote[] {
    return this.#content.promises;
  }

  /** The open vote with the highest epoch number. */
  get latest(): Vote | null {
    return this.#content.promises.at(-1) ?? null;
  }

  /** This node's vote for its own promotion. */
  get own(): Vote | undefined {
    return this.#content.promises.find((vote) => vote.targetNodeId === this.#nodeId);
  }

  /** True if this node has an open vote for another node's failover. */
  get hasVotedForPeer(): boolean {
    return this.#content.promises.some((vote) => vote !== this.own && vote.kind === 'failover');
  }

  get announced(): AnnouncedPosition | null {
    return this.#content.heard;
  }

  get numberMax(): number {
    return this.#content.numberMax;
  }

  /** Resolves once the vote is durable. The same write removes an earlier vote of this node for itself. */
  async cast(vote: Vote): Promise<void> {
    await this.#change(({ promises, numberMax }) => ({
      promises: [...promises.filter(({ targetNodeId }) => targetNodeId !== this.#nodeId), vote],
      numberMax: Math.max(numberMax, vote.epoch.number),
    }));
  }

  /** Resolves once the removal is durable. */
  async withdraw(epochId: string): Promise<void> {
    await this.#withdraw(({ epoch }) => epoch.id === epochId);
  }

  /**
   * Removes the votes for other nodes through epoch `number`. Call this only once the log contains that
   * epoch. Until then, even if this node follows the new primary, only the vote keeps it from confirming the
   * old primary's writes.
   */
  async fulfil(number: number): Promise<void> {
    await this.#withdraw(
      ({ epoch, targetNodeId }) => targetNodeId !== this.#nodeId && epoch.number <= number,
    );
  }

  /** Switches to a new node id. The votes go, because they belong to the node whose directory was copied. */
  async beginAs(nodeId: string): Promise<void> {
    this.#nodeId = nodeId;
    await this.withdrawAll();
  }

  async withdrawAll(): Promise<void> {
    await this.#withdraw(() => true);
  }

  async #withdraw(isOver: (vote: Vote) => boolean): Promise<void> {
    if (!this.#content.promises.some(isOver)) return;
    await this.#change(({ promises }) => ({ promises: promises.filter((vote) => !isOver(vote)) }));
  }

  /**
   * Ignores a position that is older than the known one. At most one save is queued, so a peer cannot pile up
   * unbounded work. That save writes the newest position.
   */
  saveAnnounced(position: AnnouncedPosition): Promise<void> {
    const known = this.#unsaved ?? this.#content.heard;
    if (
      known !== null &&
      known.epoch.id === position.epoch.id &&
      known.primaryNodeId === position.primaryNodeId &&
      known.lsn >= position.lsn
    ) {
      return this.#saving;
    }
    if (known !== null && known.epoch.number > position.epoch.number) return this.#saving;
    const isSaveQueued = this.#unsaved !== undefined;
    this.#unsaved = position;
    if (!isSaveQueued) {
      this.#saving = this.#change(() => {
        const announced = this.#unsaved!;
        this.#unsaved = undefined;
        return { heard: announced };
      });
    }
    return this.#saving;
  }

  /**
   * Changes the file first, and the copy in memory afterwards. That way no code acts on a vote that a crash
   * could undo.
   */
  #change(change: (content: Content) => Partial<Content>): Promise<void> {
    return this.#file.write(
      () => ({ ...this.#content, ...change(this.#content) }),
      (content) => {
        this.#content = content;
      },
    );
  }

  set onDiskFailed(listener: DurableJsonFile['onDiskFailed']) {
    this.#file.onDiskFailed = listener;
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}
