/**
 * Defines every option of a node: its type, default and description, and whether it can change at run time.
 *
 * Each option has three names, which all come from this table: a key in the configuration file (`dataDir`),
 * an environment variable (`SHIPLOG_DATA_DIR`) and a flag (`--data-dir`).
 */
import { GIB, LIMITS, MIB } from '../base/limits.ts';
import { defaultCacheBytes } from '../env/memory-limit.ts';
import { strongerAck } from '../protocol/ack-level.ts';
import { isLoopback } from '../protocol/node-url.ts';
import { QUEUE_PATTERN_LENGTH_MAX, STUCK_AFTER_MS } from '../protocol/queues-document.ts';
import { evictionBounds } from './eviction-option.ts';
import {
  type OptionType,
  ackLevel,
  arbiterUrl,
  archiveKeyPath,
  archiveUrl,
  credentialPath,
  duration,
  flag,
  integer,
  listOf,
  nodeUrl,
  oneOf,
  readDefault,
  path,
  restoreOrder,
  size,
  text,
  webOrigin,
} from './option-types.ts';

const DAY_MS = 86_400_000;
/** An upper bound on the size of one encoded write: the largest value, plus 1 MiB for key and overhead. */
const LARGEST_WRITE_BYTES = LIMITS.valueBytesMax + 1 * MIB;

const hostName = text('a host name or address', /^[A-Za-z0-9._:-]{1,253}$/);

/**
 * All options, keyed by their name in the configuration file. Options marked `live` take effect without a
 * restart.
 */
export const OPTIONS = {
  name: optional({
    type: text('1 to 64 letters, digits, dots, dashes or underscores', /^[A-Za-z0-9._-]{1,64}$/),
    group: 'node',
    description: "the node's name in status, logs and metrics (default: host name and port)",
  }),
  dataDir: option({
    type: path('a directory'),
    fallback: 'data/node',
    group: 'node',
    description: 'directory of the log and the database',
  }),
  host: option({ type: hostName, fallback: '127.0.0.1', group: 'node', description: 'address to listen on' }),
  port: option({
    type: integer(0, 65_535),
    fallback: 4455,
    group: 'node',
    description: 'port to listen on; 0 picks a free port',
  }),
  advertise: optional({
    type: nodeUrl(),
    group: 'node',
    description: 'URL at which other nodes reach this node (default: built from host and port)',
  }),
  follow: optional({
    type: nodeUrl(),
    group: 'node',
    description: 'start as a replica of the node at this URL; a node that has data keeps its role',
  }),
  readReplica: optional({
    type: flag(),
    group: 'node',
    description:
      'make this replica a read replica, which delays no write and never takes over (true), or a member ' +
      '(false); by default, a node that first follows a replica becomes a read replica, and keeps its role',
  }),
  peers: option({
    type: listOf(nodeUrl()),
    fallback: [],
    group: 'node',
    description:
      "URLs of the cluster's nodes; a node without data joins their cluster instead of creating one",
  }),
  firstPrimary: optional({
    type: nodeUrl(),
    group: 'node',
    description: 'URL of the peer that creates the cluster; the other nodes without data wait for a primary',
  }),
  newCluster: option({
    type: flag(),
    fallback: false,
    group: 'node',
    description: 'create a new cluster if this node has no data, even though peers are set',
  }),
  tokenFile: optional({
    type: credentialPath,
    group: 'node',
    description:
      'file with the access tokens that this node accepts; reloaded when it changes (default: no ' +
      'token is required)',
  }),
  certFile: optional({
    type: credentialPath,
    group: 'node',
    description:
      'PEM certificate for serving HTTPS, also used as the client certificate towards other nodes; ' +
      'reloaded when it changes (default: plain HTTP)',
  }),
  keyFile: optional({
    type: credentialPath,
    group: 'node',
    description: 'PEM private key for --cert-file, without a passphrase',
  }),
  caFile: optional({
    type: credentialPath,
    group: 'node',
    description: "file with CAs to trust for other nodes' certificates, in addition to the system's CAs",
  }),
  clientCaFile: optional({
    type: credentialPath,
    group: 'node',
    description:
      "file with the CAs of client certificates; if set, a client's certificate limits what its " +
      'connection may do',
  }),
  certificateMargin: option({
    type: duration(60_000, 365 * DAY_MS),
    fallback: 14 * DAY_MS,
    group: 'node',
    description: 'the certificate health check fails this long before a certificate expires',
  }),
  insecure: option({
    type: flag(),
    fallback: false,
    group: 'node',
    description:
      'allow a non-loopback address without access tokens; anyone who can connect can then read ' +
      'and write',
  }),
  allowedHosts: option({
    type: listOf(hostName),
    fallback: [],
    group: 'node',
    live: true,
    description:
      'Host headers to accept on writes, and without tokens also on reads, besides loopback names ' +
      "and the node's own name",
  }),
  allowedOrigins: option({
    type: listOf(webOrigin()),
    fallback: [],
    group: 'node',
    live: true,
    description: 'origins whose web pages may read and watch keys, such as https://shop.example.com',
  }),
  replicaWrites: option({
    type: oneOf('forward', 'redirect', 'reject'),
    fallback: 'forward',
    group: 'node',
    description:
      'what a replica does with a write: forward it to the primary, redirect the client, or reject ' +
      'it (forward, redirect or reject)',
  }),
  ackDefault: option({
    type: ackLevel(),
    fallback: 'step',
    group: 'node',
    live: true,
    description:
      'where a write must be stored before it is acknowledged, if the request sets no ack level: ' +
      'memory, local, step, a number of replicas, or all',
  }),
  ackMinimum: option({
    type: ackLevel(),
    fallback: 'memory',
    group: 'node',
    live: true,
    description: "lowest ack level of any write; a request's lower level is raised to this one",
  }),
  readDefault: option({
    type: readDefault(),
    fallback: 'current',
    group: 'node',
    live: true,
    description:
      'what a read returns if the request sets no read level: current data or an error (current), ' +
      'data of at most this age (a duration, such as 2s), or whatever this node has (any)',
  }),
  evict: option({
    type: evictionBounds(),
    fallback: [],
    group: 'node',
    live: true,
    description:
      'evict the oldest keys with a TTL when the keys under a prefix exceed a size, as in ' +
      'cache/=2GiB; append ",all" to also evict keys without a TTL, ",spare=30s" to spare only keys ' +
      'that expire within that time instead of 5m, and ",async" to answer the creation of such keys before ' +
      'its fsync; may be repeated (default: no eviction)',
  }),
  runRedisCommands: option({
    type: flag(),
    fallback: true,
    group: 'node',
    live: true,
    description:
      'run the Redis commands and Lua scripts of gateways on the primary; without this, each gateway runs ' +
      'its own, which is slower for keys that several gateways change',
  }),
  queueKeys: option({
    type: listOf(
      text(
        'a pattern of Redis keys without spaces, such as "jobs:*" or "!jobs:done"',
        new RegExp(`^(?!!$)\\S{1,${QUEUE_PATTERN_LENGTH_MAX}}$`),
      ),
    ),
    fallback: [],
    group: 'node',
    live: true,
    description:
      'patterns of the Redis keys to monitor as job queues, besides those of the common libraries; * matches ' +
      'any text, and a leading ! excludes keys',
  }),
  queueStuckMs: option({
    type: duration(100, 30 * DAY_MS),
    fallback: STUCK_AFTER_MS,
    group: 'node',
    live: true,
    description: 'a job queue is stuck once it has had waiting jobs for this long while none was taken',
  }),
  showQueueNames: option({
    type: flag(),
    fallback: false,
    group: 'node',
    live: true,
    description:
      'label the metrics of job queues with their keys even for a token of the scope monitor, which otherwise ' +
      'sees numbers',
  }),
  logLevel: option({
    type: oneOf('error', 'warn', 'info', 'debug'),
    fallback: 'info',
    group: 'node',
    live: true,
    description: 'lowest level of messages to log: error, warn, info or debug',
  }),
  slowCallMs: option({
    type: duration(1, 3_600_000),
    fallback: LIMITS.slowCallMs,
    group: 'node',
    live: true,
    description:
      'log reads and writes that take at least this long, with the key and a breakdown of the time',
  }),
  logFormat: option({
    type: oneOf('auto', 'human', 'json'),
    fallback: 'auto',
    group: 'node',
    description:
      'format of log messages: human, json, or auto, which means human on a terminal and json otherwise',
  }),

  cacheBytes: option({
    type: size(0, LIMITS.cacheBytesMax),
    fallback: defaultCacheBytes(),
    group: 'node',
    description: 'the most memory for caching keys; 0 turns the cache off',
  }),

  arbiter: optional({
    type: arbiterUrl(),
    group: 'failover',
    description:
      'turn on automatic failover, with this store recording which node is the primary: ' +
      'file:///DIRECTORY, etcd://HOST,HOST/KEY, etcd+https://…, kubernetes://NAMESPACE/LEASE, ' +
      's3://BUCKET/KEY?region=…, or https://HOST:PORT/KEY of a Shiplog witness',
  }),
  failoverAfterMs: option({
    type: duration(1_000, 600_000),
    fallback: LIMITS.failoverAfterMs,
    group: 'failover',
    description: 'how long the primary may be unresponsive before a replica takes over',
  }),
  failoverPriority: option({
    type: integer(0, 1_000),
    fallback: LIMITS.failoverPriority,
    group: 'failover',
    description:
      'among replicas with equal logs, the replica with the highest priority takes over; a replica ' +
      'with 0 never takes over',
  }),
  restartGraceMs: option({
    type: duration(1_000, 3_600_000),
    fallback: LIMITS.restartGraceMs,
    group: 'failover',
    description:
      'how long a restarted primary waits for a replica that may have newer writes, before it ' +
      'continues without that replica',
  }),
  streamEarly: option({
    type: flag(),
    fallback: true,
    group: 'failover',
    description: 'with an arbiter, let the primary and its replicas fsync a write in parallel',
  }),
  arbiterCredentialsFile: optional({
    type: credentialPath,
    group: 'failover',
    description:
      'file with USER:PASSWORD for etcd, a token for Kubernetes or a witness, or AWS credentials ' +
      "(default: the store's usual environment variables, or the Kubernetes service account)",
  }),
  arbiterCaFile: optional({
    type: credentialPath,
    group: 'failover',
    description: "file with CAs to trust for the arbiter's certificate, in addition to the system's CAs",
  }),
  arbiterCertFile: optional({
    type: credentialPath,
    group: 'failover',
    description: 'PEM client certificate for connections to the arbiter',
  }),
  arbiterKeyFile: optional({
    type: credentialPath,
    group: 'failover',
    description: 'PEM private key for --arbiter-cert-file, without a passphrase',
  }),

  archive: optional({
    type: archiveUrl(),
    group: 'archive',
    description:
      'continuously back up the log and snapshots to this URL, for restore and undo: ' +
      'file:///DIRECTORY, s3://BUCKET/PREFIX?region=… or s3://BUCKET/PREFIX?endpoint=… (default: ' +
      'no archive)',
  }),
  archiveKeyFile: optional({
    type: archiveKeyPath,
    group: 'archive',
    description:
      'file with the keys that encrypt the archive; a change of its content needs no reload (default: no encryption)',
  }),
  archiveIntervalMs: option({
    type: duration(100, 3_600_000),
    fallback: 10_000,
    group: 'archive',
    description: 'interval between uploads of new writes to the archive',
  }),
  archiveRetention: option({
    type: duration(3_600_000, 3_650 * DAY_MS),
    fallback: 7 * DAY_MS,
    group: 'archive',
    description: 'how long the archive keeps history; any moment in this period can be restored',
  }),
  archiveMaxBytes: optional({
    type: size(1 * MIB, 1024 * 1024 * GIB),
    group: 'archive',
    description:
      'above this size, the archive drops its oldest history before the retention period ends ' +
      '(default: no limit)',
  }),
  restore: optional({
    type: restoreOrder(),
    group: 'archive',
    description:
      'restore from the archive once, instead of creating an empty cluster; `shiplog init restore` ' +
      'generates the value',
  }),

  segmentBytes: option({
    type: size(LIMITS.segmentBytesMin, 1 * GIB),
    fallback: LIMITS.segmentBytes,
    group: 'log',
    description: 'size of each file of the write-ahead log',
  }),
  logTouchedValues: option({
    type: flag(),
    fallback: false,
    group: 'log',
    description: "write the key's value to the log with every TTL change",
  }),
  checkpointOperations: option({
    type: integer(1, 10_000_000),
    fallback: 100_000,
    group: 'log',
    description: 'number of operations between checkpoints of the database',
  }),
  checkpointIntervalMs: option({
    type: duration(100, DAY_MS),
    fallback: 10_000,
    group: 'log',
    description: 'maximum time between checkpoints while there are writes',
  }),
  scrubIntervalMs: option({
    type: duration(0, 30 * DAY_MS),
    fallback: LIMITS.scrubIntervalMs,
    group: 'log',
    description:
      'interval between scans of the whole log and table for corruption; 0 turns off both the ' +
      "scans and the comparison of replicas' tables",
  }),
  retentionBytesMin: option({
    type: size(0, 1024 * GIB),
    fallback: LIMITS.retentionBytesMin,
    group: 'log',
    description: 'amount of the newest log that is always kept',
  }),
  retentionBytesMax: option({
    type: size(0, 1024 * GIB),
    fallback: LIMITS.retentionBytesMax,
    group: 'log',
    description: 'maximum amount of log to keep for a lagging replica, while the disk has space',
  }),
  retentionMsMin: option({
    type: duration(0, 365 * DAY_MS),
    fallback: LIMITS.retentionMsMin,
    group: 'log',
    description:
      'keep log files at least this long, within --retention-bytes-max and while the disk has space',
  }),
  retentionMsMax: option({
    type: duration(0, 365 * DAY_MS),
    fallback: LIMITS.retentionMsMax,
    group: 'log',
    description: 'maximum time to keep log files for a lagging replica',
  }),
  idempotencyMs: option({
    type: duration(60_000, 365 * DAY_MS),
    fallback: LIMITS.idempotencyMs,
    group: 'log',
    description: 'how long the response to a request with an idempotency key is kept for retries',
  }),
  idempotencyKeysMax: option({
    type: integer(1_000, 100_000_000),
    fallback: LIMITS.idempotencyKeysMax,
    group: 'log',
    description: 'maximum number of idempotency keys to remember; the oldest are dropped first',
  }),

  readyLagMs: option({
    type: duration(0, DAY_MS),
    fallback: 5_000,
    group: 'limits',
    live: true,
    description: 'maximum lag at which a replica still reports that it is ready',
  }),
  forwardTimeoutMs: option({
    type: duration(100, 60_000),
    fallback: LIMITS.forwardTimeoutMs,
    group: 'limits',
    live: true,
    description: "how long a replica waits for the primary's response to a forwarded write",
  }),
  queueBytesMax: option({
    type: size(LARGEST_WRITE_BYTES, 4 * GIB),
    fallback: LIMITS.queueBytesMax,
    group: 'limits',
    live: true,
    description: 'maximum total size of the writes queued for the log; further writes get status 503',
  }),
  requestBodiesBytesMax: option({
    type: size(LARGEST_WRITE_BYTES, 16 * GIB),
    fallback: LIMITS.requestBodiesBytesMax,
    group: 'limits',
    description: 'maximum memory for the request bodies of all writes; further writes get status 503',
  }),
  connectionsMax: option({
    type: integer(1, 1_000_000),
    fallback: LIMITS.connectionsMax,
    group: 'limits',
    description: 'maximum number of open connections',
  }),
  connectionsPerAddressMax: optional({
    type: integer(1, 1_000_000),
    group: 'limits',
    description:
      'maximum number of open connections from one address or one IPv6 network (default: half of ' +
      '--connections-max)',
  }),
  waitingRequestsMax: option({
    type: integer(1, 1_000_000),
    fallback: LIMITS.waitingRequestsMax,
    group: 'limits',
    description: 'maximum number of requests that wait at the same time; further requests get status 503',
  }),
  bodyIdleMs: option({
    type: duration(100, 600_000),
    fallback: LIMITS.bodyIdleMs,
    group: 'limits',
    live: true,
    description: 'abort a request whose body delivers less than 1 KiB in this time',
  }),
} as const;

export type OptionName = keyof typeof OPTIONS;
export type OptionGroup = 'node' | 'failover' | 'archive' | 'log' | 'limits';

/** The values of all options. Sizes are in bytes, and durations are in milliseconds. */
export type Config = { readonly [Name in OptionName]: ValueOf<(typeof OPTIONS)[Name]> };

export const OPTION_NAMES = Object.keys(OPTIONS) as readonly OptionName[];

/** Returns an option's flag, such as `--data-dir` for `dataDir`. */
export function flagOf(name: OptionName): string {
  return `--${inWords(name).join('-')}`;
}

/** Returns an option's environment variable, such as `SHIPLOG_DATA_DIR` for `dataDir`. */
export function variableOf(name: OptionName): string {
  return `SHIPLOG_${inWords(name).join('_').toUpperCase()}`;
}

export function isLive(name: OptionName): boolean {
  return OPTIONS[name].live;
}

/**
 * Finds conflicts between options that are each valid alone. Returns pairs of an option and its error
 * message.
 */
export function contradictions(config: Config): readonly (readonly [OptionName, string])[] {
  const found: [OptionName, string][] = [];
  const isGuarded = config.tokenFile !== undefined || config.clientCaFile !== undefined;
  if (!isLoopback(config.host) && !isGuarded && !config.insecure) {
    found.push([
      'host',
      `${config.host} is not loopback, and without access tokens whoever reaches it may read and ` +
        'write everything: ' +
        'set tokenFile (`shiplog token new` makes tokens), listen on 127.0.0.1, ' +
        'or set insecure if every machine that can connect is trusted',
    ]);
  } else if (isEveryAddress(config.host) && config.advertise === undefined) {
    found.push([
      'advertise',
      `host ${config.host} is not an address that other nodes can reach: ` +
        'set advertise to the URL under which others reach this node',
    ]);
  }
  if ((config.certFile === undefined) !== (config.keyFile === undefined)) {
    const [given, missing] =
      config.certFile === undefined ? (['keyFile', 'certFile'] as const) : (['certFile', 'keyFile'] as const);
    found.push([given, `a certificate and its key belong together: set ${missing}, too`]);
  } else if (config.clientCaFile !== undefined && config.certFile === undefined) {
    found.push([
      'clientCaFile',
      'clients are asked for certificates over HTTPS only: set certFile and keyFile, too',
    ]);
  } else if (config.certFile !== undefined && config.advertise?.startsWith('http://') === true) {
    found.push([
      'advertise',
      `${config.advertise} is a URL for HTTP, but with a certificate this node speaks HTTPS: ` +
        'expected https://',
    ]);
  }
  found.push(...firstPrimaryContradictions(config), ...arbiterContradictions(config));
  if (config.archiveKeyFile !== undefined && config.archive === undefined) {
    found.push(['archiveKeyFile', 'it needs the option archive: set that, or remove it']);
  }
  if (config.restore !== undefined && (config.archive === undefined || config.newCluster)) {
    found.push([
      'restore',
      'it needs the option archive, and excludes newCluster: correct those, or remove it',
    ]);
  }
  if (config.retentionBytesMin > config.retentionBytesMax) {
    found.push([
      'retentionBytesMin',
      `${config.retentionBytesMin} bytes is more than retentionBytesMax, ${config.retentionBytesMax} bytes`,
    ]);
  }
  if (config.retentionMsMin > config.retentionMsMax) {
    found.push([
      'retentionMsMin',
      `${config.retentionMsMin} ms is more than retentionMsMax, ${config.retentionMsMax} ms`,
    ]);
  }
  return found;
}

function firstPrimaryContradictions(config: Config): readonly [OptionName, string][] {
  const { firstPrimary, follow, peers } = config;
  if (firstPrimary === undefined) return [];
  if (follow !== undefined) {
    return [['firstPrimary', 'a node with this option finds the primary by itself: remove follow']];
  }
  if (!peers.includes(firstPrimary)) {
    return [['firstPrimary', `${firstPrimary} is not one of the peers: list the URLs of all nodes in peers`]];
  }
  return [];
}

function arbiterContradictions(config: Config): readonly [OptionName, string][] {
  const found: [OptionName, string][] = [];
  const ack = strongerAck(config.ackDefault, config.ackMinimum);
  if (config.arbiter !== undefined && strongerAck(ack, 'step') !== ack) {
    found.push([
      'arbiter',
      `an automatic failover keeps only writes at the ack level step or more, but writes here get ${ack}: ` +
        'remove ackDefault, or set ackMinimum to step',
    ]);
  }
  if (config.arbiterCertFile !== undefined && config.arbiterKeyFile === undefined) {
    found.push(['arbiterCertFile', 'a certificate and its key belong together: set arbiterKeyFile, too']);
  }
  if (config.arbiterKeyFile !== undefined && config.arbiterCertFile === undefined) {
    found.push(['arbiterKeyFile', 'a certificate and its key belong together: set arbiterCertFile, too']);
  }
  return found;
}

function isEveryAddress(host: string): boolean {
  return host === '0.0.0.0' || host === '::';
}

/** Returns the URL of a node that listens with these options. */
export function urlOf({ host, port, certFile }: Pick<Config, 'host' | 'port' | 'certFile'>): string {
  return `${certFile === undefined ? 'http' : 'https'}://${host.includes(':') ? `[${host}]` : host}:${port}`;
}

interface Option<Value> {
  readonly type: OptionType<Value>;
  readonly fallback: Value;
  readonly group: OptionGroup;
  readonly live: boolean;
  readonly description: string;
}

/** An option without a default. Its value is undefined if the user does not set it. */
interface OptionalOption<Value> extends Omit<Option<Value>, 'fallback'> {
  readonly fallback: undefined;
}

type ValueOf<Spec> =
  Spec extends OptionalOption<infer Value>
    ? Value | undefined
    : Spec extends Option<infer Value>
      ? Value
      : never;

type Described<Value> = Pick<Option<Value>, 'type' | 'group' | 'description'>;

function option<Value>(
  spec: Described<Value> & { readonly fallback: NoInfer<Value>; readonly live?: boolean },
): Option<Value> {
  return { live: false, ...spec };
}

function optional<Value>(spec: Described<Value>): OptionalOption<Value> {
  return { live: false, fallback: undefined, ...spec };
}

function inWords(name: OptionName): readonly string[] {
  return name.split(/(?=[A-Z])/).map((word) => word.toLowerCase());
}
