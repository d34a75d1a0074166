/**
 * The failover policy of a node with an arbiter. It holds these components, and ../README.md has the rules.
 *
 *   LeaderRecordRegister    reads and swaps the leader record
 *   LeaderRecordKeeper      on the primary: keeps the record's holders true, and decides for whom writes wait
 *   Takeover          on a replica: replaces a silent primary
 *   Resignation       on the primary: gives the role to a holder, before a stop or when it is unhealthy
 *   untilSuccessor    on the primary: delays a stop while the only possible successor catches up
 *   proof/            keeps a process from leading whose disk is a clone or was rolled back
 *   EpochClaims       on any node: puts an epoch into the record before the node opens it
 *   ArbiterCheck      tries whether the arbiter takes this node's writes
 *   FailoverMonitor   says whether a failover could happen now
 *
 * The control loop calls `sample`, which never waits, and the control tasks, which wait for the arbiter.
 */
import { Broadcast } from '../../base/async/broadcast.ts';
import { LIMITS } from '../../base/limits.ts';
import type { TransportRequest, TransportResponse } from '../../env/network/transport.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import { TICK_MS, endOfPauseMs } from '../../env/time/ticks.ts';
import type { Check } from '../../protocol/check-document.ts';
import type { FailoverPauseOutcome, FailoverStatus } from '../../protocol/failover-document.ts';
import { LastingFailure } from '../../protocol/lasting-failure.ts';
import type { AutoFailoverFacts, AutoFailoverTask, FailoverPolicy } from '../failover-policy.ts';
import { EpochClaims } from '../epochs/epoch-claims.ts';
import type { PeerState } from '../peers/peer-state.ts';
import { ArbiterCalls } from '../record/arbiter-calls.ts';
import { type FailoverReport, isSuccessor } from '../record/failover-report.ts';
import { HEALTH_FAULTS, type HealthFault } from '../record/fitness.ts';
import { ProbeEntry } from '../record/probe-entry.ts';
import { describeReading } from '../record/reading.ts';
import { LeaderRecordRegister } from '../record/leader-record-register.ts';
import { commitsWrites, isEnding, isResuming } from '../role-machine.ts';
import { ruleAsserter } from '../takeover-rules.ts';
import { ArbiterCheck } from './arbiter-check.ts';
import { AwaitedHolders } from './awaited-holders.ts';
import { DiskWatch } from './disk-watch.ts';
import { FailoverMonitor } from './failover-monitor.ts';
import { failureAmong } from './failover-obstacles.ts';
import type { FailoverInputs, FailoverState } from './failover-state.ts';
import { Resignation, SUCCEED_ROUTE } from './resignation.ts';
import type { ReplicaFacts } from './holder-plan.ts';
import { MemberReports } from './member-reports.ts';
import { MissingReports } from './missing-reports.ts';
import { switchPause } from './pause-switch.ts';
import { Objector } from './proof/objector.ts';
import { PrimaryRestart } from './proof/primary-restart.ts';
import { leaveStopNote } from './proof/stop-note.ts';
import { type ProofState, Proof } from './proof/proof.ts';
import { LeaderRecordKeeper } from './leader-record-keeper.ts';
import { surveyReplicas } from './replica-survey.ts';
import { untilSuccessor } from './successor-wait.ts';
import { Takeover } from './takeover.ts';
import { WitnessCheck } from './witness-check.ts';
import { WriteStall } from './write-stall.ts';

/** A stopping primary keeps a stalled holder, so its writes wait for that holder as long as for any replica. */
const STOP_ALLOWANCE_MS = LIMITS.ackTimeoutMs;

export class AutoFailover implements FailoverPolicy {
  readonly holders: AwaitedHolders;
  readonly claims: EpochClaims;
  readonly #restart: PrimaryRestart;
  readonly #objector: Objector;
  readonly #resignation: Resignation;
  readonly #arbiterCheck: ArbiterCheck;
  readonly #witnessCheck: WitnessCheck;
  readonly news = new Broadcast();
  readonly #shared: ProofState;
  readonly #keeper: LeaderRecordKeeper;
  readonly #takeover: Takeover;
  readonly #monitor: FailoverMonitor;
  readonly #readiness: LastingFailure;
  readonly #disk: DiskWatch;
  readonly #missingReports: MissingReports;
  readonly #stopping = new AbortController();
  readonly #saveFailure: LogOnce;
  #reportDueMs = 0;
  /** True from the first step of a stop on. The role's state is `stopping` only after the resignation. */
  #isToldToStop = false;

  constructor(inputs: FailoverInputs) {
    const shared = this.#addSharedParts(inputs);
    const { clock, logger, generation, role, proof } = shared;
    const keeper = new LeaderRecordKeeper(shared);
    const takeover = new Takeover(shared);
    this.#shared = shared;
    this.holders = shared.awaited;
    this.claims = new EpochClaims({
      ...shared,
      takeover,
      keeper,
      doubtOf: (peers) => (proof.attempt(peers).kind === 'proven' ? undefined : proof.reason),
    });
    this.#keeper = keeper;
    this.#takeover = takeover;
    this.#disk = new DiskWatch(shared);
    this.#missingReports = new MissingReports(clock, (nodeId) => this.#askForReport(nodeId));
    this.#restart = new PrimaryRestart({ ...shared, keeper });
    this.#objector = new Objector(shared);
    this.#resignation = new Resignation(shared);
    this.#arbiterCheck = new ArbiterCheck(shared);
    this.#witnessCheck = new WitnessCheck(shared);
    this.#readiness = new LastingFailure({
      name: 'failover',
      clock,
      failure: () => failureAmong(this.status().obstacles),
    });
    this.#monitor = new FailoverMonitor({
      ...shared,
      successorId: () => this.#resignation.successorId,
      arbiterCheck: this.#arbiterCheck,
      keeper,
      takeover,
      fault: () => this.#fault,
    });
    this.#saveFailure = new LogOnce(logger, 'the state of automatic failover could not be saved');
    this.holders.changes.listen(() => generation.downstream?.leases.publish());
    this.holders.leaseEnds.listen(() => this.#wake());
    role.changes.listen(() => this.#wake());
    proof.changes.listen(() => {
      this.#reportDueMs = 0;
      this.#reportToPrimary();
      this.news.fire();
    });
  }

  #addSharedParts(inputs: FailoverInputs): ProofState {
    const { clock, facts, role } = inputs;
    const stopping = this.#stopping.signal;
    const calls = new ArbiterCalls(clock, stopping);
    const register = new LeaderRecordRegister({ ...inputs, calls });
    const assertRule = ruleAsserter(role);
    const state: FailoverState = {
      ...inputs,
      calls,
      register,
      probe: new ProbeEntry({ ...inputs, calls }),
      reports: new MemberReports(inputs),
      awaited: new AwaitedHolders({
        // A primary that can't lead, or may not, is silent, so that a holder can replace it.
        isMuted: () => this.#isGivingUp || facts.ended !== undefined || isResuming(facts.state),
        isFixed: () => register.isUnavailable,
        assertRule,
      }),
      stall: new WriteStall(clock, () =>
        this.#isToldToStop ? Math.max(calls.allowanceMs, STOP_ALLOWANCE_MS) : calls.allowanceMs,
      ),
      assertRule,
      isToldToStop: () => this.#isToldToStop,
      stopping,
    };
    return { ...state, proof: new Proof(state) };
  }

  // ——— start and stop ———

  resumeTerm(): void {
    this.#keeper.resumeTerm();
  }

  resumeAsPrimary(peers: readonly PeerState[]): Promise<void> {
    return this.#restart.begin(peers);
  }

  untilSuccessor(waitMsMax: number): Promise<void> {
    this.#isToldToStop = true;
    return untilSuccessor({ ...this.#shared, successorId: () => this.#resignation.successorId }, waitMsMax);
  }

  resign(timeoutMs: number): Promise<void> {
    this.#isToldToStop = true;
    return this.#resignation.beforeStop(timeoutMs);
  }

  async stop(): Promise<void> {
    const { facts, proof } = this.#shared;
    this.#stopping.abort(new Error('this node is stopping'));
    if (facts.state !== 'stopping' || !proof.isProven) return;
    await leaveStopNote(this.#shared);
  }

  // ——— what other components ask ———

  status(): FailoverStatus {
    return this.#monitor.status();
  }

  checks(): readonly Check[] {
    return [this.#readiness.sample(), this.#arbiterCheck.sample(), ...this.#witnessCheck.checks()];
  }

  report(): FailoverReport {
    const { arbiter, node, facts, register, file, stall, proof, upstream } = this.#shared;
    const { slowShare, freeBytes } = this.#disk;
    return {
      arbiter: arbiter.url,
      reading: register.reading.kind,
      record: register.known,
      pause: file.savedPause,
      mayTakeOver: this.#takeover.isAble,
      isStuck: commitsWrites(facts.state) && (this.#isGivingUp || stall.reason !== undefined),
      isProven: proof.isProven,
      priority: node.failoverPriority ?? LIMITS.failoverPriority,
      fitness: { ailment: this.#fault ?? null, slowShare, freeBytes },
      isWriteRefused: this.#arbiterCheck.writeFailure !== undefined,
      streamsFrom: upstream.streamsFrom,
    };
  }

  /** A crash can leave the replica with more log than the primary, so it must be able to take over. */
  mayStreamEarly(nodeId: string): boolean {
    const { node, facts, file, reports, proof, earlyMark } = this.#shared;
    if (node.streamEarly === false || facts.state !== 'primary' || !proof.isProven) return false;
    // A file system that copies on write needs new space even for a block that the log has allocated.
    if (this.#disk.isSpaceLow) return false;
    const couldTakeOver =
      this.#keeper.isCertainHolder(nodeId) && isSuccessor(reports.recent(nodeId)) && !file.pause.isPaused;
    return couldTakeOver && earlyMark.ensure();
  }

  /** Says why this node can't do the work of a primary, or is undefined if it is fit. */
  get #fault(): HealthFault | undefined {
    const { stall, register } = this.#shared;
    const lacksArbiter = stall.reason !== undefined && register.isUnavailable;
    return this.#disk.fault ?? (lacksArbiter ? 'no-arbiter' : undefined);
  }

  /** True if this node can't even end its epoch, so that only a takeover helps. */
  get #isGivingUp(): boolean {
    return this.#disk.isHung || this.#resignation.isSilent;
  }

  notePeer(peer: PeerState): void {
    this.#shared.reports.note(peer);
    this.#shared.proof.sample();
    this.#saveInBackground();
    if (commitsWrites(this.#shared.facts.state)) this.#wake();
  }

  get stallReason(): string | undefined {
    return this.#shared.stall.reason;
  }

  servePeer(path: string, request: TransportRequest): Promise<TransportResponse> | undefined {
    return path === SUCCEED_ROUTE ? this.#resignation.serve(request) : undefined;
  }

  setPaused(isPaused: boolean): Promise<FailoverPauseOutcome> {
    return switchPause(this.#shared, isPaused);
  }

  // ——— gathering facts ———

  get facts(): AutoFailoverFacts {
    const { isProven, isInStartupCheck } = this.#shared.proof;
    return { isProven, isInStartupCheck, fault: this.#fault };
  }

  sample(): number {
    const { register, proof } = this.#shared;
    this.#disk.sample();
    proof.sample();
    const replicas = this.#replicas();
    this.#sampleStall(replicas);
    this.#missingReports.sample(replicas);
    this.#takeover.sample();
    register.refresh();
    this.#reportToPrimary();
    this.#saveInBackground();
    this.#monitor.logChange();
    this.#readiness.sample();
    this.#arbiterCheck.sample();
    return TICK_MS;
  }

  #replicas(): readonly ReplicaFacts[] {
    return commitsWrites(this.#shared.facts.state) ? surveyReplicas(this.#shared) : [];
  }

  #sampleStall(replicas: readonly ReplicaFacts[]): void {
    const { generation, stall } = this.#shared;
    stall.sample(replicas, () => this.#stallCause());
    if (stall.reason !== undefined) generation.releaseWaiters('outcome-unknown', stall.reason);
  }

  #stallCause(): string {
    const { reading, swapFailure } = this.#shared.register;
    if (this.#isGivingUp) return HEALTH_FAULTS[this.#disk.fault ?? 'disk-full'];
    if (reading.kind !== 'current') return describeReading(reading);
    return (
      this.#shared.proof.reason ??
      this.#keeper.waitReason ??
      `the arbiter stores nothing: ${swapFailure ?? 'no answer yet'}`
    );
  }

  /** A member exchanges states with the primary once a second. That is how it announces its arbiter. */
  #reportToPrimary(): void {
    const { clock, facts, members, upstream, coordinator } = this.#shared;
    const nowMs = clock.monotonicMs();
    const isMember = members.all.some(({ nodeId }) => nodeId === facts.nodeId);
    if (!isMember || !upstream.isFollowingPrimary || facts.upstreamUrl === null) {
      this.#reportDueMs = 0;
    } else if (nowMs >= this.#reportDueMs) {
      this.#reportDueMs = endOfPauseMs(nowMs, LIMITS.heartbeatIntervalMs);
      void coordinator.peers.askStates([facts.upstreamUrl]);
    }
  }

  /** `PromotionCoordinator` already polls the members that do not stream. */
  #askForReport(nodeId: string): void {
    const { facts, members, coordinator } = this.#shared;
    const member = members.all.find((each) => each.nodeId === nodeId);
    if (member !== undefined && facts.isStreamingTo(nodeId)) void coordinator.peers.askStates([member.url]);
  }

  /** A full disk is tried again at the next tick. Any other failure of the disk ends the node. */
  #saveInBackground(): void {
    const { file, facts } = this.#shared;
    if (file.isSaved || isEnding(facts.state)) return;
    file.save().then(
      () => this.#saveFailure.end(),
      (error: unknown) => this.#saveFailure.note(error),
    );
  }

  #wake(): void {
    this.#shared.proof.sample();
    this.#takeover.sample();
    this.news.fire();
  }

  // ——— the control tasks ———

  perform(task: AutoFailoverTask): Promise<number> | number {
    switch (task) {
      case 'keep-record':
        return this.#keepRecord();
      case 'take-over':
        return this.#takeover.attempt();
      case 'hand-over':
        return this.#resignation.becauseOf(this.#fault!);
      case 'prove':
        return this.#restart.prove();
      case 'challenge':
        return this.#shared.proof.challenge();
      case 'check-archive':
        return this.#shared.proof.checkArchive();
      case 'check-arbiter':
        return this.#arbiterCheck.tryWrite();
      case 'check-witness':
        return this.#witnessCheck.ask();
      case 'object':
        return this.#objector.poll();
    }
  }

  async #keepRecord(): Promise<number> {
    if (await this.#keeper.keep()) {
      this.#saveInBackground();
      this.#sampleStall(this.#replicas());
      return 0;
    }
    await this.#keeper.dropReplacedMembers();
    return TICK_MS;
  }
}
