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
import type { Arbiter } from '../../arbiter/arbiter.ts';
import { Broadcast } from '../../base/async/broadcast.ts';
import { LIMITS } from '../../base/limits.ts';
import type { TransportRequest, TransportResponse } from '../../env/network/transport.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import { TICK_MS, endOfPauseMs } from '../../env/time/ticks.ts';
import type { Check } from '../../protocol/check-document.ts';
import type { FailoverPauseOutcome, FailoverStatus } from '../../protocol/failover-document.ts';
import { LastingFailure } from '../../protocol/lasting-failure.ts';
import type { DataDirectory } from '../../storage/directory/data-directory.ts';
import type { ClusterOptions } from '../cluster-options.ts';
import type { AutoFailoverFacts, AutoFailoverTask, FailoverPolicy } from '../failover-policy.ts';
import type { CurrentGeneration } from '../current-generation.ts';
import type { EpochChanges } from '../epochs/epoch-changes.ts';
import { EpochClaims } from '../epochs/epoch-claims.ts';
import type { PromotionCoordinator } from '../promotion/promotion-coordinator.ts';
import type { Fencing } from '../following/fencing.ts';
import type { Following } from '../following/following.ts';
import type { NodeFacts } from '../peers/node-facts.ts';
import type { PeerState } from '../peers/peer-state.ts';
import type { MemberList } from '../membership/member-list.ts';
import { ArbiterCalls } from '../record/arbiter-calls.ts';
import type { FailoverFile } from '../record/failover-file.ts';
import { type FailoverReport, isSuccessor } from '../record/failover-report.ts';
import { HEALTH_FAULTS, type HealthFault } from '../record/fitness.ts';
import { ProbeEntry } from '../record/probe-entry.ts';
import { describeReading } from '../record/reading.ts';
import { LeaderRecordRegister } from '../record/leader-record-register.ts';
import type { EarlyMark } from '../replication/early-mark.ts';
import type { UpstreamLink } from '../replication/upstream-link.ts';
import { commitsWrites, isEnding, isResuming } from '../role-machine.ts';
import type { Role } from '../role.ts';
import type { LeasedReadsApi } from '../read-leases/leased-reads-api.ts';
import { ruleAsserter } from '../takeover-rules.ts';
import { ArbiterCheck } from './arbiter-check.ts';
import { AwaitedHolders } from './awaited-holders.ts';
import { DiskWatch, type DiskWatchDependencies } from './disk-watch.ts';
import { FailoverMonitor } from './failover-monitor.ts';
import { Resignation, SUCCEED_ROUTE } from './resignation.ts';
import type { ReplicaFacts } from './holder-plan.ts';
import { MemberReports } from './member-reports.ts';
import { MissingReports } from './missing-reports.ts';
import { failureAmong } from './obstacle-remedies.ts';
import { switchPause } from './pause-switch.ts';
import { Objector } from './proof/objector.ts';
import { PrimaryRestart } from './proof/primary-restart.ts';
import { leaveStopNote } from './proof/stop-note.ts';
import { Proof, type ProofDependencies } from './proof/proof.ts';
import { LeaderRecordKeeper } from './leader-record-keeper.ts';
import { surveyReplicas } from './replica-survey.ts';
import { untilSuccessor } from './successor-wait.ts';
import { Takeover } from './takeover.ts';
import { WitnessCheck } from './witness-check.ts';
import { WriteStall } from './write-stall.ts';

/** A stopping primary keeps a stalled holder, so its writes wait for that holder as long as for any replica. */
const STOP_ALLOWANCE_MS = LIMITS.ackTimeoutMs;

export interface AutoFailoverDependencies {
  readonly arbiter: Arbiter;
  readonly file: FailoverFile;
  readonly node: ClusterOptions;
  readonly directory: Pick<DataDirectory, 'identity' | 'isCopy' | 'path'>;
  readonly members: Pick<MemberList, 'all'>;
  readonly role: Pick<Role, 'changes' | 'apply' | 'fail'>;
  readonly generation: CurrentGeneration;
  readonly upstream: UpstreamLink;
  readonly earlyMark: EarlyMark;
  readonly step: Pick<LeasedReadsApi, 'isSure' | 'untilSure'>;
  readonly facts: NodeFacts;
  readonly fencing: Fencing;
  readonly following: Following;
  readonly epochs: EpochChanges;
  readonly coordinator: PromotionCoordinator;
  readonly dropMember: (nodeId: string) => Promise<void>;
  readonly writeProbe: DiskWatchDependencies['writeProbe'];
  readonly hasArchive: boolean;
  readonly isArchiveAhead: ProofDependencies['isArchiveAhead'];
}

export class AutoFailover implements FailoverPolicy {
  readonly holders: AwaitedHolders;
  readonly claims: EpochClaims;
  readonly #proof: Proof;
  readonly #restart: PrimaryRestart;
  readonly #objector: Objector;
  readonly #resignation: Resignation;
  readonly #arbiterCheck: ArbiterCheck;
  readonly #witnessCheck: WitnessCheck;
  readonly news = new Broadcast();
  readonly #dependencies: AutoFailoverDependencies & SharedComponents;
  readonly #keeper: LeaderRecordKeeper;
  readonly #takeover: Takeover;
  readonly #monitor: FailoverMonitor;
  readonly #readiness: LastingFailure;
  readonly #disk: DiskWatch;
  readonly #stall: WriteStall;
  readonly #missingReports: MissingReports;
  readonly #stopping = new AbortController();
  readonly #saveFailure: LogOnce;
  #reportDueMs = 0;
  /** True from the first step of a stop on. The role's state is `stopping` only after the resignation. */
  #isToldToStop = false;

  constructor(given: AutoFailoverDependencies) {
    const { arbiter, node, facts, generation, role } = given;
    const { environment, logger } = node;
    const { clock } = environment;
    const calls = new ArbiterCalls(clock, this.#stopping.signal);
    const basics = {
      ...given,
      environment,
      logger,
      clock,
      calls,
      assertRule: ruleAsserter(role),
      arbiterUrl: arbiter.url,
      stopping: this.#stopping.signal,
      isToldToStop: () => this.#isToldToStop,
    };
    this.#disk = new DiskWatch(given);
    this.#stall = new WriteStall(clock, () =>
      this.#isToldToStop ? Math.max(calls.allowanceMs, STOP_ALLOWANCE_MS) : calls.allowanceMs,
    );
    this.#missingReports = new MissingReports(clock, (nodeId) => this.#askForReport(nodeId));
    const register = new LeaderRecordRegister(basics);
    this.holders = new AwaitedHolders({
      // A primary that can't lead, or may not, is silent, so that a holder can replace it.
      isMuted: () => this.#isGivingUp || facts.ended !== undefined || isResuming(facts.state),
      isFixed: () => register.isUnavailable,
      assertRule: basics.assertRule,
    });
    const sources = {
      ...basics,
      register,
      probe: new ProbeEntry(basics),
      reports: new MemberReports(basics),
    };
    const proof = new Proof(sources);
    const dependencies = { ...sources, awaited: this.holders, proof };
    const keeper = new LeaderRecordKeeper(dependencies);
    const takeover = new Takeover(dependencies);
    const claims = new EpochClaims({
      ...dependencies,
      takeover,
      keeper,
      doubtOf: (peers) => (proof.attempt(peers).kind === 'proven' ? undefined : proof.reason),
    });
    this.#dependencies = dependencies;
    this.#keeper = keeper;
    this.claims = claims;
    this.#proof = proof;
    this.#restart = new PrimaryRestart({ ...dependencies, keeper });
    this.#objector = new Objector(dependencies);
    this.#resignation = new Resignation({ ...dependencies, claims });
    this.#takeover = takeover;
    this.#arbiterCheck = new ArbiterCheck(dependencies);
    this.#witnessCheck = new WitnessCheck(dependencies);
    this.#readiness = new LastingFailure({
      name: 'failover',
      clock,
      failure: () => failureAmong(this.status().obstacles),
    });
    this.#monitor = new FailoverMonitor({
      ...dependencies,
      successorId: () => this.#resignation.successorId,
      arbiterCheck: this.#arbiterCheck,
      keeper,
      takeover,
      stall: this.#stall,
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

  // ——— start and stop ———

  resumeTerm(): void {
    this.#keeper.resumeTerm();
  }

  resumeAsPrimary(peers: readonly PeerState[]): Promise<void> {
    return this.#restart.begin(peers);
  }

  untilSuccessor(waitMsMax: number): Promise<void> {
    this.#isToldToStop = true;
    const { node, arbiter } = this.#dependencies;
    const { environment, logger } = node;
    const successorId = (): string | undefined => this.#resignation.successorId;
    const dependencies = {
      ...this.#dependencies,
      clock: environment.clock,
      logger,
      arbiterUrl: arbiter.url,
      successorId,
      stall: this.#stall,
    };
    return untilSuccessor(dependencies, waitMsMax);
  }

  resign(timeoutMs: number): Promise<void> {
    this.#isToldToStop = true;
    return this.#resignation.beforeStop(timeoutMs);
  }

  async stop(): Promise<void> {
    const { node, facts } = this.#dependencies;
    this.#stopping.abort(new Error('this node is stopping'));
    if (facts.state !== 'stopping' || !this.#proof.isProven) return;
    await leaveStopNote({ ...this.#dependencies, clock: node.environment.clock, logger: node.logger });
  }

  // ——— what other components ask ———

  status(): FailoverStatus {
    return this.#monitor.status();
  }

  checks(): readonly Check[] {
    return [this.#readiness.sample(), this.#arbiterCheck.sample(), ...this.#witnessCheck.checks()];
  }

  report(): FailoverReport {
    const { arbiter, node, facts, register, file } = this.#dependencies;
    const { slowShare, freeBytes } = this.#disk;
    return {
      arbiter: arbiter.url,
      reading: register.reading.kind,
      record: register.known,
      pause: file.savedPause,
      mayTakeOver: this.#takeover.isAble,
      isStuck: commitsWrites(facts.state) && (this.#isGivingUp || this.#stall.reason !== undefined),
      isProven: this.#proof.isProven,
      priority: node.failoverPriority ?? LIMITS.failoverPriority,
      fitness: { ailment: this.#fault ?? null, slowShare, freeBytes },
      isWriteRefused: this.#arbiterCheck.writeFailure !== undefined,
      streamsFrom: this.#dependencies.upstream.streamsFrom,
    };
  }

  /** A crash can leave the replica with more log than the primary, so it must be able to take over. */
  mayStreamEarly(nodeId: string): boolean {
    const { node, facts, file, reports, earlyMark } = this.#dependencies;
    if (node.streamEarly === false || facts.state !== 'primary' || !this.#proof.isProven) return false;
    // A file system that copies on write needs new space even for a block that the log has allocated.
    if (this.#disk.isSpaceLow) return false;
    const couldTakeOver =
      this.#keeper.isCertainHolder(nodeId) && isSuccessor(reports.recent(nodeId)) && !file.pause.isPaused;
    return couldTakeOver && earlyMark.ensure();
  }

  /** Says why this node can't do the work of a primary, or is undefined if it is fit. */
  get #fault(): HealthFault | undefined {
    const lacksArbiter = this.#stall.reason !== undefined && this.#dependencies.register.isUnavailable;
    return this.#disk.fault ?? (lacksArbiter ? 'no-arbiter' : undefined);
  }

  /** True if this node can't even end its epoch, so that only a takeover helps. */
  get #isGivingUp(): boolean {
    return this.#disk.isHung || this.#resignation.isSilent;
  }

  notePeer(peer: PeerState): void {
    this.#dependencies.reports.note(peer);
    this.#proof.sample();
    this.#saveInBackground();
    if (commitsWrites(this.#dependencies.facts.state)) this.#wake();
  }

  get stallReason(): string | undefined {
    return this.#stall.reason;
  }

  servePeer(path: string, request: TransportRequest): Promise<TransportResponse> | undefined {
    return path === SUCCEED_ROUTE ? this.#resignation.serve(request) : undefined;
  }

  setPaused(isPaused: boolean): Promise<FailoverPauseOutcome> {
    return switchPause(this.#dependencies, isPaused);
  }

  // ——— gathering facts ———

  get facts(): AutoFailoverFacts {
    const { isProven, isInStartupCheck } = this.#proof;
    return { isProven, isInStartupCheck, fault: this.#fault };
  }

  sample(): number {
    const { register } = this.#dependencies;
    this.#disk.sample();
    this.#proof.sample();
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
    return commitsWrites(this.#dependencies.facts.state) ? surveyReplicas(this.#dependencies) : [];
  }

  #sampleStall(replicas: readonly ReplicaFacts[]): void {
    const { generation } = this.#dependencies;
    this.#stall.sample(replicas, () => this.#stallCause());
    if (this.#stall.reason !== undefined) generation.releaseWaiters('outcome-unknown', this.#stall.reason);
  }

  #stallCause(): string {
    const { reading, swapFailure } = this.#dependencies.register;
    if (this.#isGivingUp) return HEALTH_FAULTS[this.#disk.fault ?? 'disk-full'];
    if (reading.kind !== 'current') return describeReading(reading);
    return (
      this.#proof.reason ??
      this.#keeper.waitReason ??
      `the arbiter stores nothing: ${swapFailure ?? 'no answer yet'}`
    );
  }

  /** A member exchanges states with the primary once a second. That is how it announces its arbiter. */
  #reportToPrimary(): void {
    const { node, facts, members, upstream, coordinator } = this.#dependencies;
    const nowMs = node.environment.clock.monotonicMs();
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
    const { facts, members, coordinator } = this.#dependencies;
    const member = members.all.find((each) => each.nodeId === nodeId);
    if (member !== undefined && facts.isStreamingTo(nodeId)) void coordinator.peers.askStates([member.url]);
  }

  /** A full disk is tried again at the next tick. Any other failure of the disk ends the node. */
  #saveInBackground(): void {
    const { file, facts } = this.#dependencies;
    if (file.isSaved || isEnding(facts.state)) return;
    file.save().then(
      () => this.#saveFailure.end(),
      (error: unknown) => this.#saveFailure.note(error),
    );
  }

  #wake(): void {
    this.#proof.sample();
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
        return this.#proof.challenge();
      case 'check-archive':
        return this.#proof.checkArchive();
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

/** The components that `AutoFailover` creates for its other components. */
interface SharedComponents {
  readonly awaited: AwaitedHolders;
  readonly register: LeaderRecordRegister;
  readonly reports: MemberReports;
}
