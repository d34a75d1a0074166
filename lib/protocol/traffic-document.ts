/**
 * The answer of `GET /traffic`: what clients have asked of one node lately. It needs the scope `client-read`, and a
 * token without prefixes. A forwarded write counts on the node that its client has called.
 */
export interface TrafficDocument {
  /** The time that `clients` and `keys` cover. It is about a minute, or less after a start. */
  readonly windowMs: number;
  /** The clients with the most calls come first. */
  readonly clients: readonly ClientTraffic[];
  /** The busiest keys come first. */
  readonly keys: readonly KeyTraffic[];
  /** A call is slow if it takes at least this long. */
  readonly slowCallMs: number;
  /** The latest slow calls, newest first, however old they are. */
  readonly slowCalls: readonly SlowCall[];
  /**
   * Lists the tokens that share their name with another, as during a rotation, in the order of the token file.
   */
  readonly tokens?: readonly TokenTraffic[];
}

export interface TokenTraffic {
  /** The token's name, or its scope if it has none. */
  readonly token: string;
  /** The time since the last use, or null if there was none since the node's start. An open stream is a use. */
  readonly idleMs: number | null;
  /** The last use came from this address. */
  readonly address: string | null;
  /** The names, or else the addresses, of the followers that stream the log with this token now. */
  readonly logReaders: readonly string[];
}

export interface Caller {
  /** The token's name, or its scope if it has none. It is null for a call without a known token. */
  readonly token: string | null;
  /** This is null for clients beyond the number that a node tells apart, and for a forwarded write. */
  readonly address: string | null;
}

export interface CallCounts {
  calls: number;
  /** Counts the answers with an error status other than 404 and 412. */
  refusals: number;
  receivedBytes: number;
  sentBytes: number;
}

export interface ClientTraffic extends Caller, CallCounts {}

/** On a busy node, these counts are estimated from a sample. */
export interface KeyTraffic {
  readonly key: string;
  reads: number;
  writes: number;
}

export interface SlowCall extends Caller {
  /** When the call was answered, in ISO 8601. */
  readonly time: string;
  /** The route without slashes, such as `set`. */
  readonly call: string;
  /** The call's first key, or null if it has none. */
  readonly key: string | null;
  /** This is null if the client has left before the answer. */
  readonly status: number | null;
  readonly durationMs: number;
  readonly phases: CallPhases;
  /** The host and process id of the gateway for which the write has waited. */
  readonly gateway?: string;
  /** The reason for which the primary has left the call's Redis transactions to their gateway. */
  readonly declined?: string;
}

/** Says where the time of a call went. A phase that the call can't have is absent. */
export interface CallPhases {
  /** The client was sending the body. */
  readonly uploadMs?: number;
  /** The call waited in a queue, for SQLite to catch up, or for data that is fresh enough. */
  readonly queueMs: number;
  /** The primary was evaluating the call's Redis transactions. */
  readonly evaluationMs?: number;
  /** The write waited until a gateway had dropped its copy of a key. */
  readonly recallMs?: number;
  /** The log was being synced, or a row came from the disk. */
  readonly diskMs?: number;
  /** The write was synced here, and waited for replicas. */
  readonly replicaMs?: number;
  /** This replica had forwarded the write, and waited for the primary. */
  readonly primaryMs?: number;
}

export function noCalls(): CallCounts {
  return { calls: 0, refusals: 0, receivedBytes: 0, sentBytes: 0 };
}

export function addCounts(sum: CallCounts, more: Readonly<CallCounts>): void {
  sum.calls += more.calls;
  sum.refusals += more.refusals;
  sum.receivedBytes += more.receivedBytes;
  sum.sentBytes += more.sentBytes;
}

/** Adds up the entries of each client, and returns the busiest first. */
export function sumClients(entries: readonly ClientTraffic[]): ClientTraffic[] {
  const sums = new Map<string, ClientTraffic>();
  for (const entry of entries) {
    const id = JSON.stringify([entry.token, entry.address]);
    const sum = sums.get(id);
    if (sum === undefined) sums.set(id, { ...entry });
    else addCounts(sum, entry);
  }
  return [...sums.values()].sort((one, other) => other.calls - one.calls);
}

/** Adds up the entries of each key, and returns the busiest first. */
export function sumKeys(entries: Iterable<KeyTraffic>): KeyTraffic[] {
  const sums = new Map<string, KeyTraffic>();
  for (const { key, reads, writes } of entries) {
    const sum = sums.get(key) ?? { reads: 0, writes: 0 };
    sums.set(key, { key, reads: sum.reads + reads, writes: sum.writes + writes });
  }
  return [...sums.values()].sort((one, other) => other.reads + other.writes - one.reads - one.writes);
}
