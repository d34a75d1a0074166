/**
 * Makes reads agree across the primary and all replicas that hold a lease (see step-lease.ts). These nodes
 * are called "in step".
 *
 * Each node answers reads from its own data. If a read sees a write that another node in step may still lack,
 * the read waits until that node has applied the write.
 */
import type { Broadcast } from '../../base/async/broadcast.ts';
import { ShiplogError, expectedError, assert } from '../../base/errors.ts';
import { deadlineAfter, sleep } from '../../env/time/clock.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { type ByteRange, textOf } from '../../protocol/operation-codec.ts';
import type { StepDoubt } from '../../protocol/status-document.ts';
import type { ClusterOptions } from '../cluster-options.ts';
import type { CurrentGeneration } from '../current-generation.ts';
import { commitsWrites } from '../role-machine.ts';
import type { Role } from '../role.ts';
import { ReplicatedReads } from './replicated-reads.ts';
import { DRIFT_MAX, LEASE_MS, LEASE_MS_MAX } from './step-lease.ts';
import { FIXED_HOLDER_LAG_MS_MAX } from './step-pace.ts';

/** How long a read waits for the other nodes. A replica that is silent for this long has lost its lease. */
const APPLY_TIMEOUT_MS = 1.1 * LEASE_MS;
/** With an arbiter, a replica can stay in step for two leases after a late holder's last grant. */
const HOLDERS_TIMEOUT_MS = FIXED_HOLDER_LAG_MS_MAX + 3 * LEASE_MS_MAX;
assert(APPLY_TIMEOUT_MS > LEASE_MS * (1 + DRIFT_MAX), 'a read waits out the lease of a silent replica');
assert(
  HOLDERS_TIMEOUT_MS > FIXED_HOLDER_LAG_MS_MAX + 2 * LEASE_MS_MAX * (1 + DRIFT_MAX),
  'a read waits out the leases of a late holder',
);
const POLL_INTERVAL_MS = 10;

export interface LeasedReadsOptions {
  readonly node: ClusterOptions;
  readonly role: Pick<Role, 'state'>;
  readonly generation: Pick<CurrentGeneration, 'engine' | 'downstream'>;
  /** What a replica has learnt from the node that it follows: see `UpstreamLink`. */
  readonly upstream: {
    readonly isInStep: boolean;
    readonly minAppliedLsn: number;
    readonly replicatedLsn: number;
    readonly lastHeartbeat: { readonly epoch: EpochRef; readonly keepsStep?: boolean } | undefined;
  };
  /** Returns true if this node's configuration uses `ack=step`. */
  readonly keepsStep: () => boolean;
  readonly minAppliedChanges: Broadcast;
}

/** Lets a read find out whether this node is "in step": up to date with every acknowledged write. */
export class LeasedReads {
  /** Fires when `minAppliedLsn` may have risen. */
  readonly minAppliedChanges: Broadcast;
  readonly #options: LeasedReadsOptions;
  readonly #replicated: ReplicatedReads;

  constructor(options: LeasedReadsOptions) {
    this.#options = options;
    this.#replicated = new ReplicatedReads(options);
    this.minAppliedChanges = options.minAppliedChanges;
  }

  /** False if this node does not use `ack=step`, or if the primary that it follows has said so of itself. */
  get isInUse(): boolean {
    const { keepsStep, upstream, generation } = this.#options;
    const heartbeat = upstream.lastHeartbeat;
    return (
      keepsStep() &&
      (heartbeat?.keepsStep !== false || heartbeat.epoch.id !== generation.engine?.history.current?.id)
    );
  }

  /** Returns true if reads on this node see every write that was acknowledged with `ack=step`. */
  get isInStep(): boolean {
    const { role, generation, upstream, keepsStep } = this.#options;
    if (role.state !== 'primary') return upstream.minAppliedLsn >= 0 && upstream.isInStep;
    const leases = generation.downstream?.leases;
    return !keepsStep() || (leases !== undefined && leases.minAppliedLsn >= 0 && leases.isFollowed);
  }

  /**
   * The LSN through which the primary and all lease holders have applied the log. It is -1 if the LSN is not
   * known yet, and Infinity if there is no other node to wait for.
   */
  get minAppliedLsn(): number {
    const { role, generation, upstream } = this.#options;
    return role.state === 'primary'
      ? (generation.downstream?.leases.minAppliedLsn ?? Number.POSITIVE_INFINITY)
      : upstream.minAppliedLsn;
  }

  /** The LSN through which no automatic failover discards the log. It is Infinity without an arbiter. */
  get replicatedLsn(): number {
    const { role, upstream } = this.#options;
    const lsn = this.#replicated.replicatedLsn;
    return lsn !== Number.POSITIVE_INFINITY || commitsWrites(role.state) ? lsn : upstream.replicatedLsn;
  }

  /**
   * The reason why reads on this node may miss an acknowledged write. It is undefined if this node is up to
   * date, or if the cluster does not use `ack=step`.
   */
  get doubt(): StepDoubt | undefined {
    if (!this.isInUse || this.isInStep) return undefined;
    const { state } = this.#options.role;
    return state === 'primary' || state === 'proving' ? 'alone' : 'behind';
  }

  /**
   * True if a read on this node can't count as current. That is any `doubt`, except that of a primary which only
   * an operator can replace: it goes on taking writes, so it has the latest ones.
   */
  get mayBeStale(): boolean {
    if (this.doubt === undefined) return false;
    const { role, generation } = this.#options;
    const leases = role.state === 'primary' ? generation.downstream?.leases : undefined;
    // The LSN is unknown while the primary asks the members whether one of them has replaced it.
    return leases === undefined || leases.mayBeReplaced || leases.minAppliedLsn < 0;
  }

  /** True if this is a primary that another node may have replaced, by a takeover or by an operator's promotion. */
  get mayBeDeposed(): boolean {
    if (this.doubt !== 'alone') return false;
    return this.mayBeStale || this.#options.generation.downstream!.leases.successors.mayHaveTakenOver;
  }

  /** Call this again and again while a read waits. A primary then removes a silent holder without delay. */
  noteWaitingRead(): void {
    this.#options.generation.downstream?.leases.noteWaitingRead();
  }

  /** This is true if reads on this node show every write that any node has acknowledged. */
  get isSure(): boolean {
    return this.#options.keepsStep() && this.isInStep;
  }

  /**
   * Resolves once reads on this node show every acknowledged write.
   * @throws ShiplogError `not-in-step` after `waitMs`, or `bad-request` if the cluster does not use
   * `ack=step`.
   */
  async untilSure(waitMs: number, signal?: AbortSignal): Promise<void> {
    if (!this.isInUse) {
      throw new ShiplogError(
        'bad-request',
        'read=step needs ackDefault or ackMinimum "step" on all nodes: without that, no node is in step',
      );
    }
    const { clock } = this.#options.node.environment;
    for (const endMs = clock.monotonicMs() + waitMs; !this.isSure;) {
      const leftMs = endMs - clock.monotonicMs();
      this.noteWaitingRead();
      if (leftMs <= 0) throw this.notSure();
      await sleep(clock, Math.min(POLL_INTERVAL_MS, leftMs), signal);
    }
  }

  notSure(): ShiplogError {
    const why =
      this.doubt === 'alone'
        ? 'hears of no replica: another one may be the primary by now; `shiplog status` says more. ' +
          'To read anyway, add read=any (--allow-stale in commands)'
        : 'is not in step: it may be behind';
    return expectedError('not-in-step', `${this.#options.node.name} ${why}`);
  }

  /**
   * Delays the response to a read until the key's last write is applied on every node that serves
   * up-to-date reads. Otherwise a client could get the new value here, and then the old value elsewhere.
   * @param lsn the LSN of the key's last write, or undefined if the key does not exist.
   * @returns undefined if no wait is needed. If the wait ends early because this node falls out of step, the
   * promise gives that doubt. It holds for the read even if the node is back in step a moment later.
   */
  untilEverywhere(
    lsn: number | undefined,
    key: string | ByteRange,
  ): Promise<StepDoubt | undefined> | undefined {
    const { minAppliedLsn } = this;
    if (lsn !== undefined && lsn <= minAppliedLsn) return undefined;
    const { engine } = this.#options.generation;
    if (engine === undefined || engine.visibleLsn <= minAppliedLsn) return undefined;
    const dependsOnLsn = this.dependsOnLsn(lsn, key);
    // Only the primary waits while it is out of step. A replica has no news of the other nodes then.
    if (dependsOnLsn > this.#replicated.replicatedLsn) {
      const applying = this.#untilApplied(dependsOnLsn);
      return this.#replicated
        .untilReplicated(dependsOnLsn, applying)
        .then(async () => (dependsOnLsn > this.minAppliedLsn ? await applying : undefined));
    }
    return dependsOnLsn <= minAppliedLsn || !this.isInStep ? undefined : this.#untilApplied(dependsOnLsn);
  }

  /**
   * Returns the LSN of the last write that decides what a read of this key shows.
   * @param lsn the LSN of the key's last write, or undefined if the key does not exist.
   */
  dependsOnLsn(lsn: number | undefined, key: string | ByteRange): number {
    const { engine } = this.#options.generation;
    return lsn ?? engine?.table.lastLsnOf(typeof key === 'string' ? key : textOf(key)) ?? 0;
  }

  async #untilApplied(lsn: number): Promise<StepDoubt | undefined> {
    const deadline = deadlineAfter(
      this.#options.node.environment.clock,
      this.#options.node.arbiter === undefined ? APPLY_TIMEOUT_MS : HOLDERS_TIMEOUT_MS,
      () => new Error('the leases of all late replicas have expired'),
    );
    try {
      while (lsn > this.minAppliedLsn && this.isInStep) await this.minAppliedChanges.next(deadline.signal);
    } catch {
      // The wait timed out, so any replica that still lacks the write is out of step.
    } finally {
      deadline.cancel();
    }
    return this.doubt;
  }
}
