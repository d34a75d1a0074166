/**
 * The primary's side of automatic failover: keeps the holders in the leader record true.
 *
 * - Shrink first: when a holder is gone, the primary swaps it out, and only then stops waiting for it.
 * - Grow last: the primary waits for a replica, lets it catch up, and only then swaps it in.
 * - Doubt: after a restart or a swap without an answer, the primary stops waiting for no replica until the
 *   record's version has moved. No earlier swap can take effect after that.
 *
 * While the log grows, the primary also advances the record's position. No write waits for that.
 */
import { COMMANDS } from '../../base/installation.ts';
import { commandLine } from '../../env/observe/command-line.ts';
import type { EpochRef } from '../../protocol/epoch-history.ts';
import { Component } from '../component.ts';
import { describeRollback } from '../epochs/claim-plan.ts';
import { type LeaderRecord, isNewer, lacksPosition } from '../record/leader-record.ts';
import { type VersionedReading, describeReading, hasVersion } from '../record/reading.ts';
import { IDLE_INTERVAL_MS } from '../record/leader-record-register.ts';
import { commitsWrites } from '../role-machine.ts';
import { assertHolderSwap } from './assert-swap.ts';
import { type HolderFacts, planHolders, replicasToAwait } from './holder-plan.ts';
import type { ProofState } from './proof/proof.ts';
import { nameOf, surveyReplicas } from './replica-survey.ts';

/** A rollback that loses only this much may go unnoticed. A shorter interval costs more writes of the arbiter. */
const POSITION_INTERVAL_MS = 10_000;

type Knowledge =
  /** This node's own `record` is in force, and no other swap of this node can take effect. */
  | { readonly kind: 'certain'; readonly record: LeaderRecord }
  /** A swap on `version` may take effect. After a restart, the version is undefined until the first swap. */
  | { readonly kind: 'doubt'; readonly version?: string | null };

export class LeaderRecordKeeper extends Component<ProofState> {
  #knowledge: Knowledge = { kind: 'doubt' };
  #waitReason: string | undefined;
  #positionDueMs = Number.NEGATIVE_INFINITY;

  /** Says why the primary may not make a swap that the leader record needs. */
  get waitReason(): string | undefined {
    return this.#waitReason;
  }

  /**
   * Returns true if the arbiter is in order, its leader record names the replica, and no swap is under way.
   */
  isCertainHolder(nodeId: string): boolean {
    const knowledge = this.#knowledge;
    const isCurrent = this.shared.register.reading.kind === 'current';
    return isCurrent && knowledge.kind === 'certain' && knowledge.record.holders.includes(nodeId);
  }

  /**
   * Call this at the start, before the node takes writes. The previous process may have swapped any member
   * into the leader record without saving that, so a bound primary waits for all of them.
   * @returns true if a record binds this node.
   */
  resumeTerm(): boolean {
    const { directory, facts, members, file, register, awaited } = this.shared;
    const { known } = register;
    if (directory.identity.role !== 'primary' || known === null) return false;
    // A disk that was rolled back may lack its binding. Only a forced epoch is ahead of the leader record.
    if (file.binding === null && known.epoch.number < (this.#epoch?.number ?? 0)) return false;
    const ids = new Set([...members.all.map(({ nodeId }) => nodeId), ...known.holders]);
    ids.delete(facts.nodeId);
    awaited.reset([...ids], this.#endLsn);
    return true;
  }

  /**
   * Prepares an epoch that this node is about to open. Resolves once a restart would continue in the same
   * way.
   * @param record the leader record that names the epoch, or null if the epoch begins without the arbiter.
   *   The primary then waits for no holder until it has written a record.
   */
  async beginTerm(record: LeaderRecord | null): Promise<void> {
    const { file, awaited, proof } = this.shared;
    proof.accept();
    this.#knowledge = record === null ? { kind: 'doubt' } : { kind: 'certain', record };
    this.#waitReason = undefined;
    awaited.reset(record === null ? null : replicasOf(record), this.#endLsn);
    file.setBinding(record === null ? null : { copiedMs: this.#copiedMs });
    await file.save();
  }

  /** Brings the leader record up to date, with at most one swap. Returns true if it has stored a new record. */
  async keep(): Promise<boolean> {
    const { register, file, proof, assertRule } = this.shared;
    assertRule('proof', proof.isProven || !this.#isInCharge);
    if (register.reading.kind === 'down' && this.#isUrgent) await register.read();
    if (!this.#isInCharge) return false;
    const epoch = this.#epoch!;
    if (this.stepDownIfReplaced()) return false;
    this.#resolveDoubt(epoch);
    this.#updateAwaited();
    const { reading, known } = register;
    this.#waitReason = undefined;
    if (!hasVersion(reading)) return false;
    const facts: HolderFacts = {
      epoch,
      reading,
      known,
      pause: file.pause,
      replicas: surveyReplicas(this.shared),
      isInDoubt: this.#knowledge.kind === 'doubt',
      isCopy: file.isCopiedSinceBinding(this.shared.directory.identity),
      formerArbiter: file.formerArbiter,
      isToldToStop: this.shared.isToldToStop(),
    };
    const plan = planHolders(facts);
    if (plan.kind === 'swap') assertHolderSwap(assertRule, facts, plan.replicas);
    if (plan.kind === 'wait') this.#waitReason = plan.reason;
    if (plan.kind === 'rest') await this.#advancePosition(reading, epoch);
    if (plan.kind === 'swap' && this.#dropsHolderAhead(plan.replicas)) return false;
    return plan.kind === 'swap' && (await this.#swap(reading, epoch, plan.replicas));
  }

  /** The position is one that all holders have, so it never keeps one of them from taking over. */
  async #advancePosition(reading: VersionedReading, epoch: EpochRef): Promise<void> {
    const { clock, facts, generation, register } = this.shared;
    const nowMs = clock.monotonicMs();
    if (nowMs < this.#positionDueMs || reading.kind !== 'current') return;
    const lsn = Math.min(this.#endLsn, generation.downstream?.leases.holdersLsn ?? -1);
    if (lsn <= (reading.record.position?.lsn ?? 0)) return;
    // Writes may soon wait for a successor's swap, or for the removal of a holder. This one must not delay them.
    if (facts.state !== 'primary' || this.#isUrgent) return;
    const isStored = await register.advance(reading, { epochId: epoch.id, lsn });
    this.#positionDueMs = isStored ? nowMs + POSITION_INTERVAL_MS : clock.monotonicMs() + IDLE_INTERVAL_MS;
  }

  /**
   * Removes the members that have come back under a new id, once the leader record no longer names the old
   * one. If the old disk returns, it is no holder, so it can't take over.
   */
  async dropReplacedMembers(): Promise<void> {
    const { logger, dropMember } = this.shared;
    if (!this.#isInCharge || this.#knowledge.kind !== 'certain') return;
    const replaced = surveyReplicas(this.shared).find(
      ({ isReplaced, isAwaited }) => isReplaced && !isAwaited,
    );
    if (replaced === undefined) return;
    logger.info('a member has come back with a new node id: its former id is removed from the members', {
      member: replaced.name,
      formerNodeId: replaced.nodeId,
    });
    await dropMember(replaced.nodeId);
  }

  /** A primary leaves the leader record alone while it promotes itself, and while its disk hangs. */
  get #isInCharge(): boolean {
    const { facts, coordinator, awaited } = this.shared;
    return commitsWrites(facts.state) && coordinator.changeUnderWay?.kind !== 'promotion' && !awaited.isMuted;
  }

  /**
   * True if writes may be waiting for a swap, so that the primary must notice at once when the arbiter is
   * back.
   */
  get #isUrgent(): boolean {
    return surveyReplicas(this.shared).some(({ isAwaited, hasLease }) => isAwaited && !hasLease);
  }

  /**
   * Fences this node if a leader record shows that another node has taken over, or that this log has lost
   * writes. An arbiter's failure never does.
   */
  stepDownIfReplaced(): boolean {
    const epoch = this.#epoch!;
    const { register, members, fencing, coordinator } = this.shared;
    const { known, reading } = register;
    if (reading.kind === 'foreign' && reading.isReplacement) {
      fencing.fence('conflict', describeReading(reading));
      return true;
    }
    if (known === null) return false;
    const isSuperseded = known.epoch.id !== epoch.id && known.epoch.number >= epoch.number;
    const isCloned = this.#knowledge.kind === 'certain' && isNewer(known, this.#knowledge.record);
    if (!isSuperseded && !isCloned) return this.#stepDownIfRolledBack(epoch);
    fencing.fence(
      'superseded',
      isSuperseded
        ? `the arbiter names ${nameOf(known.primary, members)} as the primary of epoch ${known.epoch.number}`
        : "another process with this node's id has written the arbiter's record",
    );
    coordinator.wake();
    return true;
  }

  #stepDownIfRolledBack(epoch: EpochRef): boolean {
    const { register, facts, fencing, coordinator } = this.shared;
    const record = register.lastRead;
    // A record of an earlier epoch does not bind a primary that was promoted by force.
    if (record?.epoch.id !== epoch.id) return false;
    const own = facts.peerState();
    if (!lacksPosition(own, record)) return false;
    fencing.fence(
      'lost-data',
      `${describeRollback(own, record)}. Start a node that has those writes, or put the newer disk back. ` +
        `If they are gone for good, run ${COMMANDS.promote} ${commandLine([own.url], {})} --force --accept-loss unknown`,
    );
    coordinator.wake();
    return true;
  }

  /** A replica that was sent a group early stays a holder until this node has synced that group too. */
  #dropsHolderAhead(keptIds: readonly string[]): boolean {
    const followers = this.shared.generation.downstream?.followers.all ?? [];
    return followers.some(({ nodeId, sentLsn }) => sentLsn > this.#endLsn && !keptIds.includes(nodeId));
  }

  #resolveDoubt(epoch: EpochRef): void {
    const { reading } = this.shared.register;
    const knowledge = this.#knowledge;
    if (knowledge.kind !== 'doubt' || knowledge.version === undefined || reading.kind !== 'current') return;
    const hasMoved = reading.version !== knowledge.version;
    if (hasMoved && reading.record.epoch.id === epoch.id) this.#adopt(reading.record);
  }

  #updateAwaited(): void {
    const { register, file } = this.shared;
    if (this.#knowledge.kind !== 'certain') return;
    // The binding must be on disk before the leader record names a replica, or a restart would not wait for
    // it.
    const mayGrow = register.reading.kind === 'current' && file.isBindingSaved;
    this.#waitFor(replicasToAwait(this.#knowledge.record, surveyReplicas(this.shared), mayGrow));
  }

  /** Within a term, only this method changes for whom writes wait. */
  #waitFor(ids: readonly string[]): void {
    const { facts, awaited, assertRule } = this.shared;
    const knowledge = this.#knowledge;
    const releasedIds = awaited.ids?.filter((id) => id !== facts.nodeId && !ids.includes(id)) ?? [];
    const namedIds = knowledge.kind === 'certain' ? replicasOf(knowledge.record) : [];
    for (const id of releasedIds) {
      assertRule('doubt', knowledge.kind === 'certain');
      assertRule('shrink-first', !namedIds.includes(id));
    }
    awaited.set(ids, this.#endLsn);
  }

  async #swap(judged: VersionedReading, epoch: EpochRef, replicas: readonly string[]): Promise<boolean> {
    const doubt = { kind: 'doubt', version: judged.version } as const;
    this.#knowledge = doubt;
    const record = await this.shared.register.swap(judged, epoch, replicas);
    // A new term may have begun during the swap. Its knowledge must stay.
    if (record === undefined || this.#knowledge !== doubt) return false;
    this.#adopt(record);
    return true;
  }

  /**
   * Takes a leader record of this node as certain. This releases the writes that waited for a removed holder.
   */
  #adopt(record: LeaderRecord): void {
    const { logger, members, file } = this.shared;
    this.#knowledge = { kind: 'certain', record };
    file.setBinding({ copiedMs: this.#copiedMs });
    this.#waitFor(replicasOf(record));
    logger.info("the arbiter's record has changed", {
      sequence: record.sequence,
      holders: record.holders.map((nodeId) => nameOf(nodeId, members)).join(', '),
      isPaused: record.pause.isPaused,
    });
  }

  get #epoch(): EpochRef | undefined {
    return this.shared.generation.engine?.history.current;
  }

  get #endLsn(): number {
    return this.shared.generation.engine?.wal.end.lsn ?? Number.POSITIVE_INFINITY;
  }

  get #copiedMs(): number | null {
    return this.shared.directory.identity.copiedMs ?? null;
  }
}

function replicasOf({ holders, primary }: LeaderRecord): readonly string[] {
  return holders.filter((nodeId) => nodeId !== primary);
}
