/**
 * Plans a local cluster: the nodes' names, ports and directories, their start order, and example commands.
 *
 * Nodes are named after their initial roles. After a promotion, the node named `primary` may be a replica.
 */
import { pathToFileURL } from 'node:url';
import { ShiplogError } from '../../base/errors.ts';
import { defaultCacheBytes, memoryLimitBytes } from '../../env/memory-limit.ts';
import { commandLine } from '../../env/observe/command-line.ts';

export interface PlannedNode {
  /** The node's name: `primary`, `replica-1`, `replica-2` and so on. */
  readonly name: string;
  readonly port: number;
  readonly url: string;
  readonly dataDirectory: string;
  readonly logFile: string;
  /** The URL for `--follow`, or undefined if the node needs none. */
  readonly follow: string | undefined;
  /** The URL for `--arbiter`, or undefined without automatic failover. */
  readonly arbiter: string | undefined;
  /** The directory for `--archive`, which all nodes share, or undefined without an archive. */
  readonly archiveDirectory: string | undefined;
  /** The values for `--evict`. */
  readonly evict?: readonly string[];
}

/** The state of a node's data directory before the node starts. */
export interface FoundData {
  /**
   * The role that is stored in the data directory. Two values are special:
   * - `none`: there is no data yet. The node will create a cluster or join one.
   * - `fenced`: the node was the primary, but may no longer take writes.
   */
  readonly role: 'none' | 'primary' | 'fenced' | 'replica';
  /**
   * The highest epoch that this node has agreed to in any promotion. If two data directories both claim to be
   * the primary, the one with the higher value is the newer primary.
   */
  readonly votedEpochMax: number;
}

export interface StartOrder {
  /** The node to start first. Normally this is the primary. */
  readonly first: PlannedNode;
  readonly others: readonly PlannedNode[];
}

export interface ClusterPlanInput {
  readonly replicas: number;
  readonly port: number;
  readonly dataDirectory: string;
  readonly hasAutoFailover?: boolean;
  readonly hasArchive?: boolean;
  readonly evict?: readonly string[] | undefined;
}

const HOST = '127.0.0.1';
const PORT_STEP = 11;
export const REPLICAS_MAX = 12;
/** The archive shares a disk with everything else on this machine, so its size has a bound. */
export const ARCHIVE_MAX_BYTES = '1GiB';

/**
 * Plans the nodes, with the primary first.
 * @throws ShiplogError `bad-config` if a port would exceed 65535.
 * @throws ShiplogError `bad-flag` if automatic failover would have no replica.
 */
export function planCluster({
  replicas,
  port,
  dataDirectory,
  hasAutoFailover = false,
  hasArchive = false,
  evict,
}: ClusterPlanInput): readonly [PlannedNode, ...PlannedNode[]] {
  if (hasAutoFailover && replicas === 0) {
    throw new ShiplogError(
      'bad-flag',
      '--auto-failover needs a replica that can take over: drop --replicas 0',
    );
  }
  const lastPort = port + replicas * PORT_STEP;
  if (lastPort > 65_535) {
    throw new ShiplogError(
      'bad-config',
      `the last of ${replicas + 1} nodes would listen on port ${lastPort}, expected at most 65535: ` +
        'choose a lower --port',
    );
  }
  const primaryUrl = `http://${HOST}:${port}`;
  const planNode = (name: string, index: number): PlannedNode => ({
    name,
    port: port + index * PORT_STEP,
    url: `http://${HOST}:${port + index * PORT_STEP}`,
    dataDirectory: `${dataDirectory}/${name}`,
    // Keep the log file outside the node's data directory. That directory belongs to the node, whereas the
    // log file is written by `shiplog cluster`.
    logFile: `${dataDirectory}/${name}.log`,
    follow: index === 0 ? undefined : primaryUrl,
    arbiter: hasAutoFailover ? pathToFileURL(`${dataDirectory}/arbiter`).href : undefined,
    archiveDirectory: hasArchive ? `${dataDirectory}/archive` : undefined,
    ...(evict && { evict }),
  });
  return [
    planNode('primary', 0),
    ...Array.from({ length: replicas }, (_, index) => planNode(replicaName(index + 1), index + 1)),
  ];
}

/** Returns the name of a replica. Numbers start at 1. */
export function replicaName(number: number): string {
  return `replica-${number}`;
}

/**
 * Decides which node starts first, and which node the others follow. Normally the primary starts first.
 *
 * Two data directories can both claim to be the primary, if a replica was promoted while the old primary was
 * down. The one that has recorded the higher epoch is the new primary, and starts first. The old primary then
 * learns of the promotion before it accepts a write.
 *
 * The order is not needed for safety: a primary stops taking writes as soon as it learns of a later epoch.
 * @throws ShiplogError `data-directory-invalid` if starting the nodes would create a second cluster.
 */
export function orderStart(
  nodes: readonly [PlannedNode, ...PlannedNode[]],
  foundIn: (node: PlannedNode) => FoundData,
): StartOrder {
  const claims = nodes.filter((node) => foundIn(node).role === 'primary');
  const primary = claims.toSorted(
    (one, other) => foundIn(other).votedEpochMax - foundIn(one).votedEpochMax,
  )[0];
  if (primary === undefined) {
    const holder = nodes.find((node) => foundIn(node).role !== 'none');
    if (foundIn(nodes[0]).role === 'none' && holder !== undefined) throw lostPrimary(nodes[0], holder);
    const [first, ...others] = nodes.map((node) =>
      foundIn(node).role === 'none' ? node : { ...node, follow: undefined },
    );
    return { first: first!, others };
  }
  const takesFollow = (node: PlannedNode): boolean => ['none', 'replica'].includes(foundIn(node).role);
  return {
    first: { ...primary, follow: undefined },
    others: nodes
      .filter((node) => node !== primary)
      .map((node) => ({ ...node, follow: takesFollow(node) ? primary.url : undefined })),
  };
}

function lostPrimary(primary: PlannedNode, replica: PlannedNode): ShiplogError {
  return new ShiplogError(
    'data-directory-invalid',
    `${primary.dataDirectory} holds no data, but ${replica.dataDirectory} does: ` +
      'put the first directory back, or move those of all nodes away to begin with nothing',
  );
}

/** Returns the flags of `shiplog serve` for one node. */
export function serveFlags(node: PlannedNode): readonly string[] {
  return [
    ...['--name', node.name],
    ...['--data-dir', node.dataDirectory],
    ...['--host', HOST],
    ...['--port', String(node.port)],
    ...(node.follow === undefined ? [] : ['--follow', node.follow]),
    // A failover during the start must not turn a new node into a read replica.
    ...(node.follow === undefined ? [] : ['--read-replica', 'false']),
    ...(node.arbiter === undefined ? [] : ['--arbiter', node.arbiter]),
    ...(node.archiveDirectory === undefined ? [] : ['--archive', node.archiveDirectory]),
    ...(node.evict ?? []).flatMap((bound) => ['--evict', bound]),
    ...['--log-format', 'json'],
    '--exit-with-parent',
  ];
}

/**
 * The environment variables that the nodes of a local cluster must not inherit. If inherited, these settings
 * could give all nodes the same name, port or directory, or make the nodes join another cluster.
 */
const OWN_VARIABLES: ReadonlySet<string> = new Set([
  'SHIPLOG_CONFIG',
  'SHIPLOG_NAME',
  'SHIPLOG_DATA_DIR',
  'SHIPLOG_HOST',
  'SHIPLOG_PORT',
  'SHIPLOG_ADVERTISE',
  'SHIPLOG_FOLLOW',
  'SHIPLOG_PEERS',
  'SHIPLOG_NEW_CLUSTER',
  'SHIPLOG_ARBITER',
  'SHIPLOG_ARCHIVE',
  // Do not inherit credentials either. If the user has set any, they are probably for another cluster.
  'SHIPLOG_TOKEN_FILE',
  'SHIPLOG_CERT_FILE',
  'SHIPLOG_KEY_FILE',
  'SHIPLOG_CA_FILE',
  'SHIPLOG_CLIENT_CA_FILE',
  'SHIPLOG_ARBITER_CREDENTIALS_FILE',
  'SHIPLOG_ARBITER_CA_FILE',
  'SHIPLOG_ARBITER_CERT_FILE',
  'SHIPLOG_ARBITER_KEY_FILE',
]);

/**
 * Returns the environment variables for a node's process. The node inherits settings such as the log level.
 * The bound of the archive's size is only a default. So is the cache's size, which suits a node's share of the memory.
 */
export function serveVariables(
  variables: Readonly<Record<string, string | undefined>>,
  nodeCount: number,
): Record<string, string | undefined> {
  const defaults = {
    SHIPLOG_ARCHIVE_MAX_BYTES: ARCHIVE_MAX_BYTES,
    SHIPLOG_CACHE_BYTES: String(defaultCacheBytes(memoryLimitBytes() / nodeCount)),
  };
  return Object.fromEntries(
    Object.entries({ ...defaults, ...variables }).filter(
      ([name]) => !OWN_VARIABLES.has(name) && !name.startsWith('NOTIFY_') && !name.startsWith('WATCHDOG_'),
    ),
  );
}

/** Returns example `curl` commands that show the user how to write and read keys on different nodes. */
export function curlLines(nodes: readonly PlannedNode[]): readonly string[] {
  const first = nodes[0]!;
  const second = nodes[1] ?? first;
  const last = nodes.at(-1)!;
  return [
    `curl -XPOST ${commandLine([`${first.url}/set/key`], {})} -H 'Content-type: application/json' -d '"value"'`,
    `curl ${commandLine([`${second.url}/get/key`], {})} -H 'Accept: application/json'`,
    `curl ${commandLine([`${last.url}/set/key1`], {})} -d 'value=val1'`,
  ];
}
