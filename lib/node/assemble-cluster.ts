/**
 * Creates and connects the components that make a node a member of a cluster.
 *
 * Each step builds on the components of the earlier ones. To call a component that is created later, a component
 * uses a callback. No callback runs until all components exist.
 */
import { Broadcast } from '../base/async/broadcast.ts';
import { acknowledgementRules } from '../cluster/acknowledgement-rules.ts';
import { AutoFailover } from '../cluster/auto-failover/auto-failover.ts';
import { DataReplacement } from '../cluster/bootstrap/data-replacement.ts';
import { TableRepair } from '../cluster/bootstrap/table-repair.ts';
import { ControlLoop } from '../cluster/control/control-loop.ts';
import { DeferredSaves } from '../cluster/deferred-saves.ts';
import { EpochChanges } from '../cluster/epochs/epoch-changes.ts';
import { PromotionCoordinator } from '../cluster/promotion/promotion-coordinator.ts';
import { manualFailover } from '../cluster/promotion/manual-failover.ts';
import type { FailoverPolicy } from '../cluster/failover-policy.ts';
import { Fencing } from '../cluster/following/fencing.ts';
import { Following } from '../cluster/following/following.ts';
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

/** The node's role, its data and its link to the upstream. Each later component picks the parts that it needs. */
interface NodeState extends Pick<AssemblyOptions, 'node' | 'directory' | 'members' | 'book'> {
  readonly role: Role;
  readonly replicaRole: ReplicaRole;
  readonly fullDisk: FullDiskPolicy;
  readonly time: ClusterTime;
  readonly acknowledgements: Acknowledgements;
  readonly generation: GenerationSlot;
  readonly earlyMark: EarlyMark;
  readonly upstream: UpstreamLink;
  readonly upstreamAddress: UpstreamAddress;
  readonly step: LeasedReads;
  readonly keepsStep: () => boolean;
}

/** The components that carry out a change of role. */
interface RoleChanges extends NodeState {
  readonly fencing: Fencing;
  readonly idChange: NodeIdChange;
  readonly salvage: SalvageKeeper;
  readonly replacement: DataReplacement;
  readonly facts: NodeFacts;
  readonly following: Following;
  readonly epochs: EpochChanges;
}

/** The components that react to the other nodes. */
interface Coordination extends RoleChanges {
  readonly coordinator: PromotionCoordinator;
  readonly upstreamEvents: UpstreamEvents;
  /** Removes a node from the member list and from the primary's followers. */
  readonly dropMember: (nodeId: string) => Promise<void>;
}

/** Only the class `Node` holds all components. Other code is given those that it needs. */
export interface ClusterComponents extends Coordination {
  readonly policy: FailoverPolicy;
  readonly control: ControlLoop;
  readonly readGate: ReadGate;
}

type Later = () => ClusterComponents;

export function assembleCluster(options: AssemblyOptions): ClusterComponents {
  const later: Later = () => components;
  const state = assembleState(options, later);
  const roleChanges = addRoleChanges(state, options, later);
  const coordination = addCoordination(roleChanges, later);
  const policy = failoverPolicyOf(coordination, options);
  const control = controlLoopOf(coordination, policy, options);
  const components = { ...coordination, policy, control, readGate: new ReadGate(coordination) };
  return components;
}

function assembleState(options: AssemblyOptions, later: Later): NodeState {
  const { node, directory, members, book, failoverFile, live } = options;
  const { clock } = node.environment;
  const role = roleOf(options, later);
  const fullDisk = new FullDiskPolicy(node, role);
  const { clockAheadMs, clockCorrections: corrections } = directory.identity;
  const time = new ClusterTime({ clock, leads: () => commitsWrites(role.state), clockAheadMs, corrections });
  const keepsStep = (): boolean => isStepConfigured(live());
  const replicaRole = new ReplicaRole({ node, directory, members, fullDisk });
  const base = { node, directory, members, book, role, replicaRole, fullDisk, time, keepsStep };

  const policy = (): FailoverPolicy => later().policy;
  const minAppliedChanges = new Broadcast();
  const longLeases = failoverFile && new LongLeases(clock, failoverFile, node.failoverAfterMs);
  const upstreamAddress = new UpstreamAddress({ ...base, follow: node.follow });
  const upstream = new UpstreamLink({
    ...base,
    nodeId: () => directory.identity.nodeId,
    longLeases,
    listener: () => later().upstreamEvents,
    onMinAppliedLsn: () => minAppliedChanges.fire(),
    onFailed: (error) => role.fail(error),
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

function addRoleChanges(state: NodeState, { live }: AssemblyOptions, later: Later): RoleChanges {
  const fencing = new Fencing({ ...state, logger: state.node.logger });
  const idChange = new NodeIdChange(state);
  const salvage = new SalvageKeeper(state);
  const replacement = new DataReplacement({ ...state, salvage, fencing });
  const facts = new NodeFacts({
    ...state,
    replacement,
    defaultAck: () => strongerAck(live().ackDefault, live().ackMinimum),
    failoverReport: () => later().policy.report(),
    isArchiveContested: () => state.generation.current?.archiving?.isContested === true,
  });
  const parts = { ...state, fencing, idChange, salvage, replacement, facts };
  return { ...parts, following: new Following(parts), epochs: new EpochChanges(parts) };
}

function addCoordination(parts: RoleChanges, later: Later): Coordination {
  const { node, members, generation, time } = parts;
  const dropMember = async (nodeId: string): Promise<void> => {
    await members.remove(nodeId);
    generation.downstream?.followers.forget(nodeId);
  };
  const coordinator = new PromotionCoordinator({
    ...parts,
    environment: node.environment,
    logger: node.logger,
    dropMember,
    policy: () => later().policy,
    onPeerTime: (timeMs, roundTripMs) => time.notePeer(timeMs, roundTripMs),
  });
  const upstreamEvents = new UpstreamEvents({
    ...parts,
    coordinator,
    onHeartbeat: (heartbeat) => generation.current?.archiving?.noteHeartbeat(heartbeat),
  });
  return { ...parts, coordinator, upstreamEvents, dropMember };
}

function failoverPolicyOf(
  parts: Coordination,
  { failoverFile, writeProbe }: AssemblyOptions,
): FailoverPolicy {
  const { node, generation } = parts;
  if (node.arbiter === undefined) return manualFailover(parts);
  return new AutoFailover({
    ...parts,
    arbiter: node.arbiter,
    file: failoverFile!,
    writeProbe,
    hasArchive: node.archive !== undefined,
    isArchiveAhead: async (signal) => (await generation.current?.archiving?.isAhead(signal)) ?? false,
  });
}

function controlLoopOf(parts: Coordination, policy: FailoverPolicy, options: AssemblyOptions): ControlLoop {
  const { node, role, coordinator, generation } = parts;
  const deferredSaves = new DeferredSaves(parts);
  const tableRepair = new TableRepair(parts);
  return new ControlLoop({
    clock: node.environment.clock,
    logger: node.logger,
    role,
    coordinator,
    policy,
    runHousekeeping: () => {
      deferredSaves.retry();
      tableRepair.attempt();
      generation.current?.ackBoundKeeper.beginPause();
      options.sampleChecks();
    },
  });
}
