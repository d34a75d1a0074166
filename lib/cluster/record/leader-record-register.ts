/**
 * Reads and swaps the leader record in the arbiter. It verifies the arbiter before the first use, limits the
 * time of each call, and keeps the latest record in `FailoverFile`. No method rejects: a failure becomes a
 * `Reading`.
 */
import { type Arbiter, type SwapResult, UnfitArbiterError } from '../../arbiter/arbiter.ts';
import { messageOf } from '../../base/errors.ts';
import type { Environment } from '../../env/environment.ts';
import { endOfPauseMs } from '../../env/time/ticks.ts';
import { randomId } from '../../env/random.ts';
import type { MemberList } from '../membership/member-list.ts';
import type { ArbiterCalls } from './arbiter-calls.ts';
import type { FailoverFile } from './failover-file.ts';
import {
  type LeaderRecord,
  LEADER_RECORD_URLS_MAX,
  type RecordedPosition,
  encodeLeaderRecord,
  lacksPosition,
} from './leader-record.ts';
import { type Reading, type VersionedReading, judgeStored } from './reading.ts';

/** A verification takes several calls. */
const VERIFY_TIMEOUT_MS = 10_000;
/** While a call takes longer than this, the primary does not count on a quick swap. */
const SLOW_MS = 500;
/** Each node reads this often while nothing happens, so that its status shows a failed arbiter. */
export const IDLE_INTERVAL_MS = 2_000;
/** An unfit arbiter is verified again this often, because an operator may have replaced the store. */
const UNFIT_INTERVAL_MS = 30_000;

export interface LeaderRecordRegisterOptions {
  readonly arbiter: Arbiter;
  readonly environment: Pick<Environment, 'clock' | 'random'>;
  readonly file: FailoverFile;
  readonly facts: {
    readonly nodeId: string;
    readonly clusterId: string | null;
    peerState(): Parameters<typeof lacksPosition>[0];
  };
  readonly members: Pick<MemberList, 'all'>;
  readonly calls: Pick<ArbiterCalls, 'run' | 'runHedged'>;
}

interface FailedSwap {
  readonly version: string | null;
  readonly reason: string;
  readonly atMs: number;
}

export class LeaderRecordRegister {
  readonly #options: LeaderRecordRegisterOptions;
  #reading: Reading = { kind: 'down', reason: 'this node has not read it yet' };
  #readMs = Number.NEGATIVE_INFINITY;
  #knownAtRead: LeaderRecord | null = null;
  /** The time at which the call that is under way began. */
  #calledMs: number | undefined;
  #lastRead: LeaderRecord | undefined;
  #isVerified = false;
  #failedSwap: FailedSwap | undefined;
  /** Calls run one at a time, so that an older answer never replaces a newer one. */
  #lastCall: Promise<unknown> = Promise.resolve();
  /** The number of reads and swaps that are under way or queued. */
  #pendingCount = 0;

  constructor(options: LeaderRecordRegisterOptions) {
    this.#options = options;
  }

  /** The result of the latest read or swap. */
  get reading(): Reading {
    return this.#reading;
  }

  /** The latest leader record that this node knows, from any source. */
  get known(): LeaderRecord | null {
    return this.#options.file.recordOf(this.#options.facts.clusterId);
  }

  /**
   * True once this process has found a current leader record in the arbiter. Until then, `known` may be of
   * any age.
   */
  get hasReadRecord(): boolean {
    return this.#lastRead !== undefined;
  }

  /** The last current record that this process has found in the arbiter. Its position is newer than `known`'s. */
  get lastRead(): LeaderRecord | undefined {
    return this.#lastRead;
  }

  /** Says why the last swap failed, as long as the leader record has not changed since. */
  get swapFailure(): string | undefined {
    return this.#failedSwap?.reason;
  }

  /** Works like `swapFailure`, but ignores a swap that failed before this monotonic time. */
  swapFailureSince(sinceMs: number): string | undefined {
    return this.#failedSwap && this.#failedSwap.atMs >= sinceMs ? this.#failedSwap.reason : undefined;
  }

  /** True if a swap would probably not succeed at the moment. */
  get isUnavailable(): boolean {
    const nowMs = this.#options.environment.clock.monotonicMs();
    const isSlow = nowMs - (this.#calledMs ?? nowMs) > SLOW_MS;
    return isSlow || this.#reading.kind !== 'current' || this.#failedSwap !== undefined;
  }

  /**
   * Starts a read if the latest reading is no longer recent, or a peer has reported a later leader record.
   */
  refresh(): void {
    const nowMs = this.#options.environment.clock.monotonicMs();
    const intervalMs = this.#reading.kind === 'unfit' ? UNFIT_INTERVAL_MS : IDLE_INTERVAL_MS;
    const isRecent = nowMs < endOfPauseMs(this.#readMs, intervalMs);
    if (this.#pendingCount > 0 || (isRecent && this.known === this.#knownAtRead)) return;
    void this.read();
  }

  read(): Promise<Reading> {
    return this.#enqueue(() => this.#read());
  }

  /**
   * Works like `read`, but takes the result of the calls under way if there are any, which saves a call of a
   * slow arbiter. That reading may miss a swap that has just completed, so use it only to judge a swap.
   */
  nextReading(): Promise<Reading> {
    return this.#pendingCount === 0 ? this.read() : this.#lastCall.then(() => this.#reading);
  }

  /**
   * Stores a leader record that names this node as the primary, if the arbiter still holds the version of
   * `judged`.
   * @param replicas the ids of the holders other than this node.
   * @returns the new record, or undefined if the swap has lost or its outcome is unknown. In the second case
   * the swap may still happen, until the arbiter's version has moved.
   */
  swap(
    judged: VersionedReading,
    epoch: LeaderRecord['epoch'],
    replicas: readonly string[],
  ): Promise<LeaderRecord | undefined> {
    return this.#enqueue(async () => {
      const { environment, file } = this.#options;
      const record = this.#nextRecord(judged, epoch, replicas);
      try {
        // Only one of two equal swaps can take effect. If the other reports a conflict, the nonce decides.
        const result = await this.#store(judged, record);
        if (result.kind === 'swapped') {
          file.noteRecord(record);
          this.#noteReading({ kind: 'current', record, version: result.version });
          return record;
        }
      } catch (error) {
        if (error instanceof UnfitArbiterError) this.#isVerified = false;
        const atMs = environment.clock.monotonicMs();
        this.#failedSwap = { version: judged.version, reason: messageOf(error), atMs };
      }
      // The swap may have happened although its answer was lost. The nonce shows that.
      const reading = await this.#read();
      return reading.kind === 'current' && reading.record.nonce === record.nonce ? record : undefined;
    });
  }

  /**
   * Stores the record of `judged` again with a later position. Nothing else changes, so it does no harm if the
   * outcome stays unknown.
   * @returns false unless the arbiter has confirmed the swap.
   */
  advance(judged: Reading & { kind: 'current' }, position: RecordedPosition): Promise<boolean> {
    return this.#enqueue(async () => {
      const record = { ...judged.record, position };
      // `ArbiterCheck` reports an arbiter that takes no writes.
      const result = await this.#store(judged, record).catch(() => undefined);
      if (result?.kind === 'swapped') this.#noteReading({ kind: 'current', record, version: result.version });
      return result?.kind === 'swapped';
    });
  }

  #store(judged: VersionedReading, record: LeaderRecord): Promise<SwapResult> {
    const { arbiter, calls } = this.#options;
    return this.#timed(
      calls.runHedged((signal) => arbiter.compareAndSwap(judged.version, encodeLeaderRecord(record), signal)),
    );
  }

  #nextRecord(
    judged: VersionedReading,
    { number, id }: LeaderRecord['epoch'],
    replicas: readonly string[],
  ): LeaderRecord {
    const { environment, file, facts, members } = this.#options;
    const replacedSequence = judged.kind === 'absent' ? 0 : judged.record.sequence;
    const holders = [facts.nodeId, ...replicas];
    const holdersFirst = members.all.toSorted(
      (one, other) => Number(holders.includes(other.nodeId)) - Number(holders.includes(one.nodeId)),
    );
    // Only a forced promotion leads to a primary that lacks the position. It has given those writes up.
    const keepsPosition = judged.kind !== 'absent' && !lacksPosition(facts.peerState(), judged.record);
    return {
      clusterId: facts.clusterId!,
      sequence: Math.max(replacedSequence, this.known?.sequence ?? 0) + 1,
      nonce: randomId(environment.random),
      epoch: { number, id },
      primary: facts.nodeId,
      holders,
      pause: file.pause,
      urls: holdersFirst.slice(0, LEADER_RECORD_URLS_MAX).map(({ url }) => url),
      ...(this.known?.replaces && { replaces: this.known.replaces }),
      ...(keepsPosition && judged.record.position && { position: judged.record.position }),
    };
  }

  async #read(): Promise<Reading> {
    const { arbiter, calls, file, facts } = this.#options;
    const { clusterId } = facts;
    if (clusterId === null) return this.#reading;
    try {
      if (!this.#isVerified) {
        await this.#timed(calls.run((signal) => arbiter.verify(signal), VERIFY_TIMEOUT_MS));
      }
      this.#isVerified = true;
      // Take the known leader record before the read. A peer may report a later one while the answer is under
      // way.
      const { known } = this;
      const stored = await this.#timed(calls.run((signal) => arbiter.read(signal)));
      const reading = judgeStored(stored, clusterId, known);
      if (reading.kind === 'current') file.noteRecord(reading.record);
      this.#noteReading(reading);
    } catch (error) {
      const kind = error instanceof UnfitArbiterError ? 'unfit' : 'down';
      this.#noteReading({ kind, reason: messageOf(error) });
    }
    return this.#reading;
  }

  #noteReading(reading: Reading): void {
    this.#reading = reading;
    if (reading.kind === 'current') this.#lastRead = reading.record;
    this.#knownAtRead = this.known;
    this.#readMs = this.#options.environment.clock.monotonicMs();
    if ('version' in reading && reading.version !== this.#failedSwap?.version) this.#failedSwap = undefined;
  }

  /** Notes since when a call is under way, for `isUnavailable`. */
  async #timed<Result>(call: Promise<Result>): Promise<Result> {
    this.#calledMs = this.#options.environment.clock.monotonicMs();
    try {
      return await call;
    } finally {
      this.#calledMs = undefined;
    }
  }

  #enqueue<Result>(work: () => Promise<Result>): Promise<Result> {
    this.#pendingCount += 1;
    const result = this.#lastCall.then(work).finally(() => (this.#pendingCount -= 1));
    this.#lastCall = result;
    return result;
  }
}
