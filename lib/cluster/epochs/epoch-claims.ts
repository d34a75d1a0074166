/**
 * Writes an epoch into the leader record before this node opens it. Of two nodes that want to become the
 * primary, only one wins that swap. Only a forced promotion opens an epoch that the record does not name.
 */
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { sleep } from '../../env/time/clock.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { Component } from '../component.ts';
import type { NodeState } from '../node-state.ts';
import type { LeaderRecord } from '../record/leader-record.ts';
import type { ProbeEntry } from '../record/probe-entry.ts';
import { type VersionedReading, hasVersion } from '../record/reading.ts';
import type { LeaderRecordRegister } from '../record/leader-record-register.ts';
import { type ClaimFacts, planClaim, type Swap } from './claim-plan.ts';
import type { NodeFacts } from '../peers/node-facts.ts';
import type { PeerState } from '../peers/peer-state.ts';

/** A swap that loses to the primary's change of the holders is judged anew, at most this often. */
const ATTEMPTS_MAX = 3;
const SILENCE_POLL_MS = 100;

interface EpochClaimsDependencies extends NodeState {
  readonly facts: Pick<NodeFacts, 'peerState'>;
  readonly register: LeaderRecordRegister;
  readonly probe: Pick<ProbeEntry, 'testWrite'>;
  readonly proof: { readonly refutation: string | undefined };
  readonly takeover: { readonly isDue: boolean };
  readonly isToldToStop: () => boolean;
  /** Tries to show that this node's disk is neither rolled back nor a clone. Returns why that has failed. */
  readonly doubtOf: (peers: readonly PeerState[]) => string | undefined;
  /** Is told which leader record binds this node in its new epoch. Null means that none does. */
  readonly keeper: { beginTerm(record: LeaderRecord | null): Promise<void> };
}

export interface Claim {
  readonly epoch: EpochRef;
  readonly peers: readonly PeerState[];
  readonly isSwitchover: boolean;
  /** If true, the operator has accepted any loss, and the leader record's objections don't count. */
  readonly isForced: boolean;
  /** True if an operator or the primary has asked for the promotion. Otherwise the process must be proven. */
  readonly isRequested: boolean;
  /** The swap that a takeover has decided on. If it loses, the claim fails without a second attempt. */
  readonly swap?: Swap | undefined;
}

export class EpochClaims extends Component<EpochClaimsDependencies> {
  async read(): Promise<Pick<ClaimFacts, 'reading' | 'known'>> {
    const { register } = this.shared;
    return { reading: await register.read(), known: register.known };
  }

  /** Says what has shown that this node's disk is a clone or was rolled back, if anything has. */
  get refutation(): string | undefined {
    return this.shared.proof.refutation;
  }

  /** True if this node has been told to stop, even if it is still busy with its resignation. */
  get isToldToStop(): boolean {
    return this.shared.isToldToStop();
  }

  /** The number of the latest epoch that a leader record has named. A new epoch needs a higher one. */
  get recordedEpochNumber(): number {
    return this.shared.register.known?.epoch.number ?? 0;
  }

  /**
   * Call this before a primary ends its epoch for this node. If the claim failed after that, writes would stop.
   * @throws ShiplogError `promotion-refused` if the arbiter takes no write of this node.
   */
  async requireWritable(): Promise<void> {
    const { register, probe } = this.shared;
    if (register.known === null) return;
    await probe.testWrite().catch((error: unknown) => {
      throw refusal(
        `the arbiter takes no writes, so it could not record the new primary: ${messageOf(error)}`,
      );
    });
  }

  /** Resolves when this node could take over from a silent primary. Rejects when the signal aborts. */
  async untilTakeoverIsDue(signal: AbortSignal): Promise<void> {
    const { clock, takeover } = this.shared;
    do await sleep(clock, SILENCE_POLL_MS, signal);
    while (!takeover.isDue);
  }

  /**
   * Claims the epoch of a promotion. Resolves when this node may open it.
   * @returns the objection that `isForced` has overridden, if there was one.
   * @throws ShiplogError `promotion-refused`.
   */
  async claim({
    epoch,
    peers,
    isSwitchover,
    isForced,
    isRequested,
    swap,
  }: Claim): Promise<string | undefined> {
    const { facts, register, keeper, doubtOf } = this.shared;
    // A holder vouches for this process under a leader record that the process has read itself.
    if (!isRequested && !register.hasReadRecord) await register.read();
    const doubt = isRequested ? undefined : doubtOf(peers);
    if (doubt !== undefined) throw refusal(doubt);
    if (swap !== undefined) {
      if (await this.#swapIn(swap.judged, epoch, swap.replicas)) return undefined;
      throw refusal(this.#swapFailure);
    }
    let objection = '';
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt += 1) {
      const { reading, known } = await this.read();
      if (known !== null && known.epoch.id !== epoch.id && known.epoch.number >= epoch.number) {
        throw refusal(`the arbiter has given epoch ${known.epoch.number} to another promotion meanwhile`);
      }
      const plan = planClaim({ own: facts.peerState(), peers, reading, known, isSwitchover });
      if (plan.kind === 'unrecorded') {
        await keeper.beginTerm(null);
        return undefined;
      }
      if (plan.kind === 'swap') {
        if (await this.#swapIn(plan.judged, epoch, plan.replicas)) return undefined;
        objection = this.#swapFailure;
        continue;
      }
      objection = plan.reason;
      if (!isForced || !hasVersion(reading)) break;
      if (await this.#swapIn(reading, epoch, [])) return objection;
    }
    if (!isForced) throw refusal(objection);
    await keeper.beginTerm(null);
    return objection;
  }

  get #swapFailure(): string {
    const { register } = this.shared;
    return `the arbiter has not stored the new record: ${register.swapFailure ?? 'it keeps changing'}`;
  }

  /** Swaps on the version that was judged. Returns true if this node has won. */
  async #swapIn(judged: VersionedReading, epoch: EpochRef, replicas: readonly string[]): Promise<boolean> {
    const { register, keeper } = this.shared;
    const record = await register.swap(judged, epoch, replicas);
    if (record === undefined) return false;
    await keeper.beginTerm(record);
    return true;
  }

  /**
   * Stops following, and waits until the old primary and its replicas have stopped serving up-to-date reads.
   * A switchover needs no such wait, because the old primary grants no lease once it has ended its epoch.
   */
  async outwaitLeases(): Promise<void> {
    const { clock, upstream } = this.shared;
    await upstream.stop();
    const leftMs = upstream.promisedUntilMs - clock.monotonicMs();
    if (leftMs > 0) await sleep(clock, leftMs);
  }
}

function refusal(reason: string): ShiplogError {
  return new ShiplogError('promotion-refused', reason);
}
