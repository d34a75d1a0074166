/** Pure functions that turn the nodes' status documents into table rows and remarks. */
import { COMMANDS } from '../../base/installation.ts';
import { epochTagOf } from '../../protocol/position.ts';
import { takesWrites } from '../../client/admin/find-primary.ts';
import type { StatusDocument } from '../../client/admin/status-document.ts';
import { commandLine } from '../../env/observe/command-line.ts';
import { remarksOnArchive } from './archive-remarks.ts';
import { expectsFailover, remarksOnFailover } from './failover-remarks.ts';
import { ClusterChecks } from './cluster-checks.ts';
import { type NodeAnswer, lacksAccess, waitsForCluster } from './status-survey.ts';
import { readableDuration } from '../../base/readable-units.ts';

/** `--json` has the others. */
const DAMAGED_KEYS_SHOWN = 10;

export const STATUS_HEADING: readonly string[] = [
  'node',
  'role',
  'state',
  'epoch',
  'visible',
  'durable',
  'lag',
  'followers',
  'uptime',
  'url',
  // A new column goes last, because scripts read the piped table by the numbers of its columns.
  'version',
];
export const STATUS_SPARE: readonly string[] = [
  'durable',
  'epoch',
  'uptime',
  'followers',
  'version',
  'visible',
  'url',
];

export function statusRow(answer: NodeAnswer, answers: readonly NodeAnswer[]): readonly string[] {
  const { url, status } = answer;
  if (status === null) return silentRow(answer, answers);
  return [
    status.name,
    roleOf(status),
    stateOf(status),
    epochOf(status),
    status.positions.visible,
    status.positions.durable,
    lagOf(status),
    followersOf(status),
    readableDuration(status.uptimeMs),
    url,
    status.version,
  ];
}

/**
 * Returns warnings and advice for the operator, one line each.
 * @param isWhole true if `answers` covers every known member of the cluster.
 */
export function remarksOn(answers: readonly NodeAnswer[], isWhole: boolean): readonly string[] {
  return [
    ...answers.flatMap(({ url, error }) => (error === undefined ? [] : [`${url}: ${error}`])),
    ...answers.flatMap(({ url, status }) => (status === null ? [] : remarksOf(url, status))),
    ...remarksOnReadReplicas(answers),
    ...remarksOnOutsiders(answers),
    ...remarksOnVersions(answers),
    ...remarksOnFailover(answers),
    ...remarksOnArchive(answers),
    ...remarksOnPrimaries(answers, isWhole),
  ];
}

function remarksOf(url: string, status: StatusDocument): string[] {
  const { name, upstream, fence, promise, salvage, table } = status;
  const remarks: string[] = [];
  if (waitsForCluster(status)) {
    remarks.push(
      `${name} has no data, and waits for its cluster: its log says whether it needs a peer or a restore`,
    );
  }
  if (upstream !== null && upstream.lastError !== null && upstream.lastError !== fence?.reason) {
    remarks.push(
      `${name} ${upstream.connected ? 'stores nothing' : 'gets nothing'} from ${upstream.url}: ` +
        upstream.lastError,
    );
  }
  if (fence !== null) {
    remarks.push(`${name} is out of service (${fence.kind}): ${fence.reason}`);
    if (fence.kind === 'diverged' && fence.isForeign !== true) {
      remarks.push(
        `  to move these operations to a salvage file and resume replication: ${commandLine(['shiplog', 'rejoin', url], {})}`,
      );
    }
  }
  if (table.verdict === 'damaged') {
    remarks.push(`the table of ${name} is damaged since ${table.position}: ${table.reason}`);
    for (const key of table.damagedKeys?.slice(0, DAMAGED_KEYS_SHOWN) ?? []) {
      remarks.push(`  damaged key: ${JSON.stringify(key)}`);
    }
    if (!takesWrites(status) && table.damagedKeys === undefined) {
      remarks.push(
        `  to replace this node's data with the primary's: ${commandLine(['shiplog', 'rejoin', url], {})}`,
      );
    }
  }
  if (promise !== null && !takesWrites(status)) {
    remarks.push(
      `${name} has voted for the promotion to epoch ${promise.epoch.number}.${epochTagOf(promise.epoch.id)} ` +
        `of ${promise.targetUrl}; if that promotion was interrupted, run: ` +
        `${COMMANDS.promote} ${commandLine([promise.targetUrl], {})}`,
    );
  }
  if (salvage.length > 0) {
    remarks.push(
      `${name} has salvage files with writes that a failover left behind: ${salvage.join(', ')}; to inspect them, run ` +
        `on its machine: ${commandLine(['shiplog', 'salvage', 'show'], { 'data-dir': status.dataDirectory, url })}`,
    );
  }
  if (takesWrites(status) && status.doubt === 'alone') {
    remarks.push(
      status.failover == null
        ? `${name} has no contact with any other member: if one of them was promoted meanwhile, ` +
            `what is written to ${name} will be lost to the cluster`
        : `${name} is cut off from a replica that may have taken over: ` +
            'it acknowledges no write until it reaches that replica or the arbiter',
    );
  }
  if (takesWrites(status)) remarks.push(...remarksOnMembers(url, status), ...remarksOnAddresses(status));
  return remarks;
}

/**
 * Warns of new members whose confirmations of writes do not count yet. Pass the primary's status.
 *
 * A write may wait for replicas to confirm it. A new member's confirmation counts only after every replica
 * knows of that member. One disconnected replica is enough to delay this.
 */
function remarksOnMembers(url: string, { nodeId, members, followers }: StatusDocument): string[] {
  const others = members.filter((member) => member.nodeId !== nodeId);
  const unsettled = others.filter((member) => member.isSettled !== true);
  if (unsettled.length === 0) return [];
  const away = others.filter(
    (member) => !followers.some((follower) => follower.nodeId === member.nodeId && follower.connected),
  );
  const who = unsettled.map((member) => member.name).join(', ');
  // A wiped node rejoins as a new member under its old name. If two members share a name, show the
  // disconnected one as "the former NAME".
  const awayInWords = away.map(({ name }) =>
    others.filter((member) => member.name === name).length > 1 ? `the former ${name}` : name,
  );
  const waitingFor =
    away.length === 0
      ? ''
      : `; not connected: ${awayInWords.join(', ')} (if it is gone for good: ` +
        `${commandLine(['shiplog', 'forget', away[0]!.name], { url })})`;
  return [
    `not yet counted towards ack levels: ${who}; every replica must first receive the new member list${waitingFor}`,
  ];
}

/**
 * Warns if several members announce the same URL as their address, as can happen behind SSH tunnels. That URL
 * reaches only one of them, so the others can't be told when the primary changes.
 *
 * There is no warning if the members also have the same name. Such entries belong to one node that was wiped
 * and then joined again.
 */
function remarksOnAddresses({ members }: StatusDocument): string[] {
  return [...Map.groupBy(members, ({ url }) => url)].flatMap(([url, sharing]) => {
    const names = [...new Set(sharing.map(({ name }) => name))];
    return names.length < 2
      ? []
      : [
          `${names.join(' and ')} advertise the same URL, ${url}: ` +
            'set advertise to URLs that lead other nodes to them, or name them in peers',
        ];
  });
}

/**
 * Warns of a primary whose only replicas are read replicas. Typically one of them was meant as the second node
 * of the pair, and first followed the wrong URL. The operator should learn that before a failover is needed.
 */
function remarksOnReadReplicas(answers: readonly NodeAnswer[]): string[] {
  const statuses = answers.flatMap(({ status }) => (status === null ? [] : [status]));
  return statuses.filter(takesWrites).flatMap(({ name, nodeId, clusterId, members, followers }) => {
    const names = [...followers, ...statuses.filter((status) => status.clusterId === clusterId)]
      .filter(({ readReplica }) => readReplica === true)
      .map((replica) => replica.name);
    if (names.length === 0 || members.some((member) => member.nodeId !== nodeId)) return [];
    return [
      `${name} has only read replicas (${[...new Set(names)].join(', ')}), so no write waits for a second copy, ` +
        'and no node can take over; to make one a member, restart it with readReplica set to false',
    ];
  });
}

/** Warns of a node that follows a replica without being a read replica, as one of release 2.0 can. */
function remarksOnOutsiders(answers: readonly NodeAnswer[]): string[] {
  const statuses = answers.flatMap(({ status }) => (status === null ? [] : [status]));
  const primary = statuses.find(takesWrites);
  if (primary === undefined) return [];
  return statuses.flatMap(({ name, nodeId, clusterId, state, upstream, readReplica }) => {
    const isOutsider =
      state === 'following' &&
      readReplica !== true &&
      clusterId === primary.clusterId &&
      !primary.members.some((member) => member.nodeId === nodeId);
    if (!isOutsider || upstream === null || upstream.url === primary.url) return [];
    return [
      `${name} follows a replica, ${upstream.url}: it does not count towards ack levels, ` +
        `and can't be promoted; to change that, start it with ${commandLine([], { follow: primary.url })}`,
    ];
  });
}

/** Points out an unfinished upgrade, also on a terminal that is too narrow for the column of versions. */
function remarksOnVersions(answers: readonly NodeAnswer[]): string[] {
  const statuses = answers.flatMap(({ status }) => (status === null ? [] : [status]));
  if (new Set(statuses.map(({ version }) => version)).size < 2) return [];
  const versions = statuses.map(({ name, version }) => `${name} ${version}`);
  return [`the nodes run different versions: ${versions.join(', ')}`];
}

function remarksOnPrimaries(answers: readonly NodeAnswer[], isWhole: boolean): string[] {
  const statuses = answers.flatMap(({ status }) => (status === null ? [] : [status]));
  const primaries = statuses.filter(takesWrites);
  const rivals = new ClusterChecks(answers).rivalPrimaries;
  if (rivals.length > 0) {
    const names = rivals.map((status) => `${status.name} (epoch ${epochOf(status)})`).join(', ');
    const advice =
      new Set(rivals.map(({ clusterId }) => clusterId)).size === 1
        ? 'the later epoch is the valid one, and the other node steps down as soon as the two can connect'
        : 'they belong to different clusters, as after a restore, so neither steps down: stop the one that clients must not use';
    return [`${rivals.length} nodes act as the primary: ${names}; ${advice}`];
  }
  // Warn about a missing primary only if every member of the cluster was asked. A node without data
  // does not know the members. So if only such nodes answered, members may have been missed.
  const isKnown =
    isWhole && statuses.some((status) => status.state !== 'bootstrapping' && !waitsForCluster(status));
  if (!isKnown || answers.some(lacksAccess) || primaries.length > 0) return [];
  const proving = statuses.find(({ state }) => state === 'proving');
  if (proving !== undefined) {
    return [`${proving.name} has restarted, and takes writes once it is sure that it is still the primary`];
  }
  if (expectsFailover(answers)) {
    return [
      'none of these nodes is the primary; if the primary is gone, a replica takes over within seconds',
    ];
  }
  return [
    'none of these nodes is the primary, so writes fail; if the primary is gone for good, ' +
      `promote a replica: ${COMMANDS.promote} URL`,
  ];
}

function silentRow(answer: NodeAnswer, answers: readonly NodeAnswer[]): readonly string[] {
  const { url } = answer;
  const statuses = answers.flatMap(({ status }) => (status === null ? [] : [status]));
  const member = statuses.flatMap((status) => status.members).find((each) => each.url === url);
  const follower = statuses
    .filter(takesWrites)
    .flatMap((status) => status.followers)
    .find((each) => each.nodeId === member?.nodeId);
  return [
    member?.name ?? '-',
    '-',
    lacksAccess(answer) ? 'no access' : 'no answer',
    '-',
    '-',
    '-',
    follower === undefined ? '-' : `${follower.lagOperations} ops`,
    '-',
    '-',
    url,
    '-',
  ];
}

/**
 * Returns the role to display. A primary that is fenced (barred from taking writes) still reports the role
 * `primary`, and is shown as `former primary`.
 */
function roleOf({ role, fence, readReplica }: StatusDocument): string {
  // One word, because scripts read the piped table by its columns.
  if (readReplica === true) return 'read-replica';
  return role === 'primary' && fence !== null ? 'former primary' : role;
}

/** Returns the node's state with its long-running tasks, such as `bootstrapping, snapshot 45 %`. */
function stateOf(status: StatusDocument): string {
  const tasks = status.tasks.map(({ name, doneBytes, totalBytes }) =>
    totalBytes === null || totalBytes === 0
      ? name
      : `${name} ${Math.floor((doneBytes / totalBytes) * 100)} %`,
  );
  return [status.state, ...tasks].join(', ');
}

/**
 * Formats the epoch as its number and its short tag, such as `1.c04d`. A log position starts with this text.
 */
function epochOf({ epoch }: StatusDocument): string {
  return epoch === null ? '-' : `${epoch.number}.${epochTagOf(epoch.id)}`;
}

function lagOf({ upstream, inStep }: StatusDocument): string {
  if (upstream === null) return '-';
  if (inStep) return 'in step';
  if (!upstream.connected || upstream.lagOperations === null) return 'unknown';
  return upstream.lagMs === null
    ? `${upstream.lagOperations} ops`
    : `${upstream.lagOperations} ops, ${readableDuration(upstream.lagMs)}`;
}

/**
 * Formats the number of connected followers, such as `1 of 2`. A follower is a node that replicates from this
 * node.
 *
 * Returns `-` if this node is a replica and has no connected follower. Such a node may be a former primary
 * that still lists its old followers, and `0 of 2` would look like a fault.
 */
function followersOf({ role, followers }: StatusDocument): string {
  const connected = followers.filter((follower) => follower.connected).length;
  return followers.length === 0 || (role === 'replica' && connected === 0)
    ? '-'
    : `${connected} of ${followers.length}`;
}
