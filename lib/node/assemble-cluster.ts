/**
 * Creates and connects the components that make a node a member of a cluster.
 *
 * The components are created in order, and each constructor receives only components that already exist. To
 * call a component that is created later, a component uses a callback. No callback runs until all components
 * exist.
 */
import { Broadcast } from '../base/async/broadcast.ts';
import { acknowledgementRules } from '../cluster/acknowledgement-rules.ts';
import { AutoFailover } from '../cluster/auto-failover/auto-failover.ts';
import { DataReplacement } from '../cluster/bootstrap/data-replacement.ts';
import { ControlLoop } from '../cluster/control/control-loop.ts';
import { DeferredSaves } from '../cluster/deferred-saves.ts';
import { EpochChanges } from '../cluster/promotion/epoch-changes.ts';
import { PromotionCoordinator } from '../cluster/promotion/promotion-coordinator.ts';
import { manualFailover } from '../cluster/promotion/manual-failover.ts';
import type { FailoverPolicy } from '../cluster/failover-policy.ts';
import { Fencing } from '../cluster/promotion/fencing.ts';
import { Following } from '../cluster/promotion/following.ts';
import { NodeFacts } from '../cluster/promotion/node-facts.ts';
import type { VoteBook } from '../cluster/promotion/vote-book.ts';
import { FullDiskPolicy } from '../cluster/full-disk-policy.ts';
import type { MemberList } from '../cluster/membership/member-list.ts';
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
import { ClusterTime } from '../storage/table/cluster-time.ts';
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

/**
 * The components that make a node a member of a cluster. Only the class `Node` holds all of them; other code
 * is given the components that it needs.
 */
export interface ClusterComponents {
  readonly control: ControlLoop;
  readonly role: Role;
  readonly fullDisk: FullDiskPolicy;
  readonly acknowledgements: Acknowledgements;
  readonly generation: GenerationSlot;
  readonly earlyMark: EarlyMark;
  readonly upstream: UpstreamLink;
  readonly upstreamAddress: UpstreamAddress;
  readonly step: LeasedReads;
  readonly readGate: ReadGate;
  readonly replacement: DataReplacement;
  readonly time: ClusterTime;
  readonly salvage: SalvageKeeper;
  readonly idChange: NodeIdChange;
  readonly facts: NodeFacts;
  readonly fencing: Fencing;
  readonly following: Following;
  readonly epochs: EpochChanges;
  readonly coordinator: PromotionCoordinator;
  readonly policy: FailoverPolicy;
  /** Removes a node from the member list and from the primary's followers. */
  readonly dropMember: (nodeId: string) => Promise<void>;
}

export function assembleCluster(options: AssemblyOptions): ClusterComponents {
  const { node, directory, members, book, failoverFile, live, freeBytes } = options;
  const { logger, arbiter } = node;
  const { clock } = node.environment;
  const keepsStep = (): boolean => isStepConfigured(live());
  const minAppliedChanges = new Broadcast();

  // ——— the role ———

  const role: Role = new Role(logger, {
    'start-receiver': () => {
      if (generation.engine !== undefined) upstream.start(upstreamAddress.url!, generation.engine);
    },
    // Stop receiving the log, but do not wait for the stream to close. The stream can still be open here only
    // when the node is being fenced (taken out of service), and fencing must not be delayed. Every other role
    // change closes the stream beforehand.
    'stop-receiver': () => void upstream.stop(),
    'drop-followers': () => generation.dropFollowers('this node is not the primary any more'),
    bootstrap: () => replacement.begin(),
  });
  for (const file of [directory, members, book, failoverFile]) {
    if (file !== undefined) file.onDiskFailed = (error) => role.fail(error);
  }
  const fullDisk = new FullDiskPolicy(node, role);
  const time = new ClusterTime({
    clock,
    leads: () => commitsWrites(role.state),
    clockAheadMs: directory.identity.clockAheadMs,
    corrections: directory.identity.clockCorrections,
  });

  // ——— the upstream and the generation ———

  const upstreamAddress = new UpstreamAddress({ follow: node.follow, directory, fullDisk });
  const longLeases = failoverFile && new LongLeases(clock, failoverFile, node.failoverAfterMs);
  const upstream: UpstreamLink = new UpstreamLink({
    node,
    nodeId: () => directory.identity.nodeId,
    members,
    longLeases,
    followsPrimary: () => directory.identity.followsPrimary,
    listener: () => upstreamEvents,
    onMinAppliedLsn: () => minAppliedChanges.fire(),
    onFailed: (error) => role.fail(error),
  });
  const acknowledgements: Acknowledgements = new Acknowledgements(
    acknowledgementRules({
      node,
      directory,
      members,
      downstream: () => generation.downstream,
      ackBoundKeeper: () => generation.current?.ackBoundKeeper,
      policy: () => policy,
    }),
  );
  const earlyMark: EarlyMark = new EarlyMark({
    directory,
    fullDisk,
    epochId: () => generation.engine?.history.current?.id,
  });
  const generation: GenerationSlot = new GenerationSlot({
    node,
    live,
    directory,
    time,
    role,
    fullDisk,
    acknowledgements,
    keepsStep,
    freeBytes,
    earlyMark,
    lastHeartbeat: () => upstream.lastHeartbeat,
    downstream: {
      members,
      askMembers: () => coordinator.askBriefly(),
      onConfirmed: () => minAppliedChanges.fire(),
      fence: () => policy.holders,
      longLeases,
      earlyMark,
      mayStreamEarly: (nodeId) => policy.mayStreamEarly(nodeId),
    },
    policy: () => policy,
    extendWritePath: options.extendWritePath,
  });
  role.changes.listen(() => generation.current?.archiving?.noteRole(role.state));

  // ——— changes of role ———

  const fencing = new Fencing({ logger, directory, role, generation, upstream, upstreamAddress, fullDisk });
  const idChange = new NodeIdChange({ node, directory, book, generation, upstream, fullDisk });
  const salvage = new SalvageKeeper({ node, directory });
  const replacement: DataReplacement = new DataReplacement({
    salvage,
    node,
    directory,
    book,
    role,
    generation,
    upstream,
    upstreamAddress,
    fencing,
    fullDisk,
  });
  const facts: NodeFacts = new NodeFacts({
    node,
    directory,
    members,
    book,
    time,
    role,
    generation,
    upstream,
    upstreamAddress,
    replacement,
    defaultAck: () => strongerAck(live().ackDefault, live().ackMinimum),
    failoverReport: () => policy.report(),
    isArchiveContested: () => generation.current?.archiving?.isContested === true,
  });
  const following = new Following({
    node,
    directory,
    members,
    book,
    role,
    generation,
    upstream,
    upstreamAddress,
    facts,
    fencing,
    idChange,
    replacement,
  });
  const epochs = new EpochChanges({
    node,
    directory,
    members,
    book,
    time,
    role,
    generation,
    acknowledgements,
    upstream,
    upstreamAddress,
    fencing,
    fullDisk,
    keepsStep,
  });

  // ——— promotions ———

  const deferredSaves = new DeferredSaves({ directory, members, role, upstream });
  const dropMember = async (nodeId: string): Promise<void> => {
    await members.remove(nodeId);
    generation.downstream?.followers.forget(nodeId);
  };
  const coordinator: PromotionCoordinator = new PromotionCoordinator({
    environment: node.environment,
    logger,
    members,
    book,
    facts,
    fencing,
    following,
    epochs,
    replacement,
    dropMember,
    earlyMark,
    policy: () => policy,
    onPeerTime: (timeMs, roundTripMs) => time.notePeer(timeMs, roundTripMs),
  });
  const upstreamEvents: UpstreamEvents = new UpstreamEvents({
    node,
    directory,
    members,
    book,
    time,
    role,
    generation,
    upstream,
    upstreamAddress,
    fencing,
    idChange,
    fullDisk,
    coordinator,
    onHeartbeat: (heartbeat) => generation.current?.archiving?.noteHeartbeat(heartbeat),
  });

  // ——— reads ———

  const readGate = new ReadGate({ directory, role, generation, upstreamAddress, replacement });
  const step = new LeasedReads({ node, role, generation, upstream, keepsStep, minAppliedChanges });

  // ——— the failover policy ———

  const policy: FailoverPolicy =
    arbiter === undefined
      ? manualFailover({ role, facts, fencing, earlyMark, upstream })
      : new AutoFailover({
          arbiter,
          file: failoverFile!,
          node,
          directory,
          members,
          role,
          generation,
          upstream,
          step,
          facts,
          fencing,
          following,
          epochs,
          coordinator,
          dropMember,
          earlyMark,
          writeProbe: options.writeProbe,
          hasArchive: node.archive !== undefined,
          isArchiveAhead: async (signal) => (await generation.current?.archiving?.isAhead(signal)) ?? false,
        });

  const control = new ControlLoop({
    clock,
    logger,
    role,
    coordinator,
    policy,
    runHousekeeping: () => {
      deferredSaves.retry();
      generation.current?.ackBoundKeeper.beginPause();
      options.sampleChecks();
    },
  });

  return {
    control,
    earlyMark,
    role,
    fullDisk,
    acknowledgements,
    generation,
    upstream,
    upstreamAddress,
    step,
    readGate,
    replacement,
    time,
    salvage,
    idChange,
    facts,
    fencing,
    following,
    epochs,
    coordinator,
    policy,
    dropMember,
  };
}
