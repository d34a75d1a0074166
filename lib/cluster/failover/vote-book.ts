/**
 * What a node must not forget about promotions: whom it has promised itself to, and the highest
 * position that it heard the primary announce. Both are durable before anybody is told.
 *
 * A later promise does not end an earlier one: should nothing come of the later promotion, the earlier
 * one may still be under way, and counts on us. That holds for one target too: it may have opened its
 * epoch with the earlier promise. Each ends when its target says so.
 */
import type { EpochRef } from '../../protocol/epoch-history.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { DurableJsonFile, readDurableJson } from '../../env/disk/durable-file.ts';

/**
 * From here on this node confirms nothing of a lower epoch (`failover`), or, at the target of a
 * switchover, opens this epoch once its log ends with the record that names it. Only the target
 * withdraws it, or a promise with a higher number.
 */
export interface Vote {
  readonly kind: 'switchover' | 'failover';
  readonly epoch: EpochRef;
  readonly targetNodeId: string;
  readonly targetUrl: string;
}

/** Where the primary of an epoch was when it was last heard of. */
export interface HeardPosition {
  readonly epoch: EpochRef;
  readonly lsn: number;
  readonly primaryNodeId: string;
}

interface Content {
  /** In the order in which they were made, numbers rising. */
  readonly promises: readonly Vote[];
  readonly heard: HeardPosition | null;
  /** Highest number ever promised: a later promise needs a higher one. */
  readonly numberMax: number;
}

const FILE_NAME = 'promises.json';

export class VoteBook {
  readonly #file: DurableJsonFile;
  #nodeId: string;
  #content: Content;
  /** Announced, and not begun to be written. */
  #announced: HeardPosition | undefined;
  #hearing: Promise<void> = Promise.resolve();

  private constructor(file: DurableJsonFile, nodeId: string, content: Content) {
    this.#file = file;
    this.#nodeId = nodeId;
    this.#content = content;
  }

  static async load(disk: Disk, directory: string, nodeId: string): Promise<VoteBook> {
    const stored = (await readDurableJson(disk, directory, FILE_NAME)) as Content | undefined;
    return new VoteBook(
      new DurableJsonFile(disk, directory, FILE_NAME),
      nodeId,
      stored ?? { promises: [], heard: null, numberMax: 0 },
    );
  }

  get promises(): readonly Vote[] {
    return this.#content.promises;
  }

  /** The one with the highest number. */
  get promise(): Vote | null {
    return this.#content.promises.at(-1) ?? null;
  }

  /** The promise to itself: a promotion of this node. */
  get own(): Vote | undefined {
    return this.#content.promises.find((promise) => promise.targetNodeId === this.#nodeId);
  }

  /** Has this node given itself to another node's promotion that has not come to its end? */
  get isPromised(): boolean {
    return this.#content.promises.some((promise) => promise !== this.own && promise.kind === 'failover');
  }

  get heard(): HeardPosition | null {
    return this.#content.heard;
  }

  get numberMax(): number {
    return this.#content.numberMax;
  }

  /** Resolves once the promise is durable. What this node had promised to itself is over then. */
  async make(promise: Vote): Promise<void> {
    await this.#change(({ promises, numberMax }) => ({
      promises: [...promises.filter(({ targetNodeId }) => targetNodeId !== this.#nodeId), promise],
      numberMax: Math.max(numberMax, promise.epoch.number),
    }));
  }

  /** Resolves once the promise is durably given up: from then on nothing can come of its epoch id here. */
  async withdraw(epochId: string): Promise<void> {
    await this.#withdraw(({ epoch }) => epoch.id === epochId);
  }

  /**
   * This node's log is in epoch `number`, and with that has all that others were promised up to there. Not
   * earlier: who has only turned to a new primary holds nothing yet that would keep it from confirming what
   * the old one writes.
   */
  async fulfil(number: number): Promise<void> {
    await this.#withdraw(
      ({ epoch, targetNodeId }) => targetNodeId !== this.#nodeId && epoch.number <= number,
    );
  }

  /**
   * This node has another id from here on: what was promised under the former one is for the node that keeps
   * it.
   */
  async beginAs(nodeId: string): Promise<void> {
    this.#nodeId = nodeId;
    await this.withdrawAll();
  }

  /** An epoch was opened that ends them all. */
  async withdrawAll(): Promise<void> {
    await this.#withdraw(() => true);
  }

  async #withdraw(isOver: (promise: Vote) => boolean): Promise<void> {
    if (!this.#content.promises.some(isOver)) return;
    await this.#change(({ promises }) => ({ promises: promises.filter((promise) => !isOver(promise)) }));
  }

  /**
   * Remembers an announced position; a lower one of the same epoch changes nothing. Those that come while the
   * file is being written share its next version, however fast a peer announces them.
   */
  hear(heard: HeardPosition): Promise<void> {
    const known = this.#announced ?? this.#content.heard;
    if (
      known !== null &&
      known.epoch.id === heard.epoch.id &&
      known.primaryNodeId === heard.primaryNodeId &&
      known.lsn >= heard.lsn
    ) {
      return this.#hearing;
    }
    if (known !== null && known.epoch.number > heard.epoch.number) return this.#hearing;
    const isOnItsWay = this.#announced !== undefined;
    this.#announced = heard;
    if (!isOnItsWay) {
      this.#hearing = this.#change(() => {
        const announced = this.#announced!;
        this.#announced = undefined;
        return { heard: announced };
      });
    }
    return this.#hearing;
  }

  /** In memory only after the file is: nobody may act on a promise that a crash would take back. */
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

  /** See `DurableJsonFile.close`. */
  close(): Promise<void> {
    return this.#file.close();
  }
}
