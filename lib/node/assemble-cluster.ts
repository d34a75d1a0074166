/**
 * Creates and connects the components that make a node a member of a cluster.
 *
 * Each step adds a layer of the state that they share (see `cluster/component`). To call a component that is created later, a component
 * uses a callback. No callback runs until all components exist.
 */
import { Broadcast } from '../base/async/broadcast.ts';
import { acknowledgementRules } from '../cluster/acknowledgement-rules.ts';
import { AutoFailover } from '../cluster/auto-failover/auto-failover.ts';
import { DataReplacement } from '../cluster/bootstrap/data-replacement.ts';
import { TableRepair } from '../cluster/bootstrap/table-repair.ts';
import { ControlLoop } from '../cluster/control/control-loop.ts';
import type { Coordination } from '../cluster/coordination.ts';
import { DeferredSaves } from '../cluster/deferred-saves.ts';
import { EpochChanges } from '../cluster/epochs/epoch-changes.ts';
import type { NodeBase } from '../cluster/node-base.ts';
import type { NodeControls } from '../cluster/node-controls.ts';
import type { NodeState } from '../cluster/node-state.ts';
import { PromotionCoordinator } from '../cluster/promotion/promotion-coordinator.ts';
import { manualFailover } from '../cluster/promotion/manual-failover.ts';
import type { FailoverPolicy } from '../cluster/failover-policy.ts';
import { Fencing } from '../cluster/following/fencing.ts';
import { Following } from '../cluster/following/following.ts';
import { UpstreamReturn } from '../cluster/following/upstream-return.ts';
import { NodeFacts } from '../cluster/peers/node-facts.ts';
import type { VoteBook } from '../cluster/votes/vote-book.ts';
import { FullDiskPolicy } from '../cluster/full-disk-policy.ts';
import type { MemberList } from '../cluster/membership/member-list.ts';
import { ReplicaRole } from '../cluster/membership/replica-role.ts';
import { NodeIdChange } from '../cluster/node-id-change.ts';
import { ReadGate } from '../cluster/read-gate.ts';
import type { FailoverFile } from '../cluster/record/failover-file.ts';
import { EarlyMark } from '../cluster/replication/early-mark.ts';
import { UpstreamAddress } from '../cluster/replication/upstream-address.ts';
import { UpstreamEvents } from '../cluster/promotion/upstream-events.ts';
import { UpstreamLink } from '../cluster/replication/upstream-link.ts';
import { commitsWrites } from '../cluster/role-machine.ts';
import { Role } from '../cluster/role.ts';
import { SalvageKeeper } from '../cluster/salvage/salvage-keeper.ts';
import { LongLeases } from '../cluster/read-leases/long-leases.ts';
import { LeasedReads } from '../cluster/read-leases/leased-reads.ts';
import type { DataDirectory } from '../storage/directory/data-directory.ts';
import { ClusterTime } from '../storage/table/expiry/cluster-time.ts';
import type { WriteProbe } from '../storage/write-probe.ts';
import { strongerAck } from '../protocol/ack-level.ts';
import { Acknowledgements, keepsStep as isStepConfigured } from '../write/acknowledgements.ts';
import { GenerationSlot, type GenerationSlotOptions } from './generation-slot.ts';
import type { NodeOptions } from './node-options.ts';
import type { LiveNodeOptions } from './live-options.ts';

export interface AssemblyOptions {
  readonly node: NodeOptions;
  readonly directory: DataDirectory;
  readonly members: MemberList;
  readonly book: VoteBook;
  /** This is undefined if the node has no arbiter. */
  readonly failoverFile: FailoverFile | undefined;
  readonly writeProbe: WriteProbe;
  readonly live: () => LiveNodeOptions;
  /**
   * Returns the free disk space in bytes. If space is low, this function first deletes unused snapshots.
   * Otherwise the node might have to delete log segments that replicas still need.
   */
  readonly freeBytes: () => Promise<number>;
  /** The control loop calls this once a second. */
  readonly sampleChecks: () => void;
  readonly extendWritePath: GenerationSlotOptions['extendWritePath'];
}

/** The last layer of the node's shared state. The parts in this folder take it. */
export interface ClusterComponents extends Coordination {
  readonly node: NodeOptions;
  /** Returns the options that a reload may change. */
  readonly live: () => LiveNodeOptions;
  readonly generation: GenerationSlot;
  readonly replacement: DataReplacement;
  /** Writes the salvage files, and lists those that wait for an operator. */
  readonly salvage: SalvageKeeper;
  /** Handles the upstream's heartbeats, member lists and refusals. */
  readonly upstreamEvents: UpstreamEvents;
  /** Says who replaces a failed primary. */
  readonly policy: FailoverPolicy;
  /** Runs the periodic checks. */
  readonly control: ControlLoop;
  /** Decides whether the node may serve reads. */
  readonly readGate: ReadGate;
}

type Later = () => ClusterComponents;

export function assembleCluster(options: AssemblyOptions): ClusterComponents {
  const later: Later = () => components;
  const state = addState(assembleBase(options, later), options, later);
  const controls = addControls(state, options, later);
  const roleChanges = { ...controls, following: new Following(controls), epochs: new EpochChanges(controls) };
  const coordination = { ...roleChanges, coordinator: new PromotionCoordinator(roleChanges) };
  const upstreamEvents = new UpstreamEvents({
    ...coordination,
    onHeartbeat: (heartbeat) => state.generation.current?.archiving?.noteHeartbeat(heartbeat),
  });
  const policy = failoverPolicyOf(coordination, options, later);
  const components = {
    ...coordination,
    node: options.node,
    live: options.live,
    generation: state.generation,
    upstreamEvents,
    policy,
    control: controlLoopOf(coordination, policy, options, later),
    readGate: new ReadGate(coordination),
  };
  return components;
}

function assembleBase(options: AssemblyOptions, later: Later): NodeBase {
  const { node, directory, members, book, live } = options;
  const { environment, logger } = node;
  const { clock } = environment;
  const role = roleOf(options, later);
  const fullDisk = new FullDiskPolicy(node, role);
  const { clockAheadMs, clockCorrections: corrections } = directory.identity;
  return {
    node,
    environment,
    clock,
    logger,
    directory,
    members,
    book,
    role,
    replicaRole: new ReplicaRole({ node, directory, members, fullDisk }),
    fullDisk,
    time: new ClusterTime({ clock, leads: () => commitsWrites(role.state), clockAheadMs, corrections }),
    keepsStep: () => isStepConfigured(live()),
  };
}

function addState(
  base: NodeBase,
  options: AssemblyOptions,
  later: Later,
): NodeState & Pick<ClusterComponents, 'generation'> {
  const { node, failoverFile, live } = options;
  const { clock, members, role } = base;
  const policy = (): FailoverPolicy => later().policy;
  const minAppliedChanges = new Broadcast();
  const longLeases = failoverFile && new LongLeases(clock, failoverFile, node.failoverAfterMs);
  const upstreamAddress = new UpstreamAddress(base);
  const upstream = new UpstreamLink({
    ...base,
    longLeases,
    listener: () => later().upstreamEvents,
    onMinAppliedLsn: () => minAppliedChanges.fire(),
  });
  const acknowledgements = new Acknowledgements(
    acknowledgementRules({
      ...base,
      downstream: () => generation.downstream,
      ackBoundKeeper: () => generation.current?.ackBoundKeeper,
      policy,
    }),
  );
  const earlyMark = new EarlyMark({ ...base, epochId: () => generation.engine?.history.current?.id });
  const generation: GenerationSlot = new GenerationSlot({
    ...base,
    node,
    live,
    acknowledgements,
    freeBytes: options.freeBytes,
    earlyMark,
    lastHeartbeat: () => upstream.lastHeartbeat,
    downstream: {
      members,
      askMembers: () => later().coordinator.askBriefly(),
      onConfirmed: () => minAppliedChanges.fire(),
      fence: () => policy().holders,
      longLeases,
      earlyMark,
      mayStreamEarly: (nodeId) => policy().mayStreamEarly(nodeId),
    },
    policy,
    extendWritePath: options.extendWritePath,
  });
  role.changes.listen(() => generation.current?.archiving?.noteRole(role.state));
  const step = new LeasedReads({ ...base, generation, upstream, minAppliedChanges });
  return { ...base, acknowledgements, generation, earlyMark, upstream, upstreamAddress, step };
}

function roleOf({ node, directory, members, book, failoverFile }: AssemblyOptions, later: Later): Role {
  const role = new Role(node.logger, {
    'start-receiver': () => {
      const { generation, upstream, upstreamAddress } = later();
      if (generation.engine !== undefined) upstream.start(upstreamAddress.url!, generation.engine);
    },
    // Stop receiving the log, but do not wait for the stream to close. The stream can still be open here only
    // when the node is being fenced (taken out of service), and fencing must not be delayed. Every other role
    // change closes the stream beforehand.
    'stop-receiver': () => void later().upstream.stop(),
    'drop-followers': () => later().generation.dropFollowers('this node is not the primary any more'),
    bootstrap: () => later().replacement.begin(),
  });
  for (const file of [directory, members, book, failoverFile]) {
    if (file !== undefined) file.onDiskFailed = (error) => role.fail(error);
  }
  return role;
}

function addControls(
  state: NodeState,
  { live }: AssemblyOptions,
  later: Later,
): NodeControls & Pick<ClusterComponents, 'salvage' | 'replacement'> {
  const fencing = new Fencing(state);
  const salvage = new SalvageKeeper(state);
  const replacement = new DataReplacement({ ...state, salvage, fencing });
  const facts = new NodeFacts({
    ...state,
    replacement,
    defaultAck: () => strongerAck(live().ackDefault, live().ackMinimum),
    failoverReport: () => later().policy.report(),
    isArchiveContested: () => later().generation.current?.archiving?.isContested === true,
  });
  const dropMember = async (nodeId: string): Promise<void> => {
    await state.members.remove(nodeId);
    state.generation.downstream?.followers.forget(nodeId);
  };
  const idChange = new NodeIdChange(state);
  return {
    ...state,
    fencing,
    idChange,
    salvage,
    replacement,
    facts,
    dropMember,
    getPolicy: () => later().policy,
  };
}

function failoverPolicyOf(parts: Coordination, options: AssemblyOptions, later: Later): FailoverPolicy {
  const { node, failoverFile, writeProbe } = options;
  if (node.arbiter === undefined) return manualFailover(parts);
  return new AutoFailover({
    ...parts,
    arbiter: node.arbiter,
    file: failoverFile!,
    writeProbe,
    hasArchive: node.archive !== undefined,
    isArchiveAhead: async (signal) => (await later().generation.current?.archiving?.isAhead(signal)) ?? false,
  });
}

function controlLoopOf(
  parts: Coordination,
  policy: FailoverPolicy,
  options: AssemblyOptions,
  later: Later,
): ControlLoop {
  const deferredSaves = new DeferredSaves(parts);
  const tableRepair = new TableRepair(parts);
  return new ControlLoop({
    ...parts,
    policy,
    upstreamReturn: new UpstreamReturn(parts),
    runHousekeeping: () => {
      deferredSaves.retry();
      tableRepair.attempt();
      later().generation.current?.ackBoundKeeper.beginPause();
      options.sampleChecks();
    },
  });
}
