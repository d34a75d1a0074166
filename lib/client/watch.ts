/** Follows `GET /watch`, and resumes at another node when the stream ends. */
import { CodedError } from '../base/coded-error.ts';
import type { Change, ReadCallOptions } from './call-types.ts';
import { bytesIn } from './calls/bytes.ts';
import { queryOf } from './calls/calls.ts';
import { refusalOf } from './errors.ts';
import type { ResponseHeaders } from './request/channel.ts';
import type { LineStream, Session } from './session.ts';
import { sleep } from './time/deadline.ts';

/** Options for a watch. `timeout` limits each search for a node that responds, not the watch itself. */
export interface WatchOptions extends ReadCallOptions {
  /** The prefixes to watch. Without `prefix` and `key`, the watch covers all keys. */
  readonly prefix?: string | readonly string[] | undefined;
  readonly key?: string | readonly string[] | undefined;
  /**
   * The watch yields the changes after this position.
   *
   * By default it yields the changes made after it first connects to a node. It connects only when you begin
   * to iterate.
   */
  readonly after?: string | undefined;
  /** If true and `after` is not given, the watch first yields all current keys. */
  readonly initial?: boolean | undefined;
  readonly values?: boolean | undefined;
  /**
   * The watch calls this function with its log position: once at the start, and then regularly while no
   * watched key changes.
   *
   * To resume the watch later, save the latest position, whether it came from here or from a change. If the
   * watched keys rarely change, the position of the last change may be too old to resume from.
   */
  readonly onPosition?: ((position: string) => unknown) | undefined;
}

/** With `wait`, a node tells its position once no watched key has changed for that long, and ends the stream. */
type StreamOptions = WatchOptions & { readonly wait?: string };

type RequestHeaders = Readonly<Record<string, string>>;

/** A change as a node sends it. If the value is not UTF-8, `base64` replaces `value`. */
type SentChange = Change & { readonly base64?: string };

/** A line of the stream: a change, a bare position, or the error that ends the stream. */
type Line = Partial<SentChange> & {
  readonly step?: string;
  readonly status?: number;
  readonly code?: string;
};

/** After two missed heartbeats, the watch switches to another node. */
const SILENT_MS = 11_000;
/** If a node announces the interval of its heartbeats, the watch tolerates this many intervals of silence. */
const SILENT_HEARTBEATS = 3;
/**
 * The watch stays this long with a replica whose heartbeats say that it is behind. During a failover every
 * replica is behind for a few seconds, and no other node is better.
 */
const BEHIND_MS = 4_000;
const RETRY_MS = 100;
/** The watch gives up after this many 500s without progress. That is enough to try every node. */
const FAILURES_MAX = 16;

/** Yields changes with their values as text. A value that is not UTF-8 gives the error `binary-value`. */
export function watch(session: Session, options: WatchOptions): AsyncGenerator<Change, void> {
  return sentChanges(session, options, 'text');
}

/** Yields changes with their values as bytes. */
export async function* watchBytes(
  session: Session,
  options: StreamOptions,
  requestHeaders?: RequestHeaders,
): AsyncGenerator<Change<Uint8Array>, void> {
  for await (const { key, value, base64, ...others } of sentChanges(
    session,
    options,
    'bytes',
    requestHeaders,
  )) {
    const bytes = bytesIn({ value, base64 });
    yield bytes === undefined ? { key, ...others } : { key, value: bytes, ...others };
  }
}

async function* sentChanges(
  session: Session,
  options: StreamOptions,
  accepted: 'text' | 'bytes',
  requestHeaders?: RequestHeaders,
): AsyncGenerator<SentChange, void> {
  const { prefix, key, signal } = options;
  if ((prefix ?? key) && !queryOf({ prefix, key })) throw new CodedError('bad-request', 'no key to watch');
  let { after } = options;
  let failures = 0;
  for (;;) {
    // Buffer a batch until its last line, which has the position. If the stream breaks earlier, the next node
    // resends the whole batch, and the caller must not get any change twice.
    const changes: SentChange[] = [];
    let isFirst = true;
    let behindMs = 0;
    const bytes = accepted === 'bytes' ? 'base64' : undefined;
    const stream = await openStream(session, options, bytes, () => after, requestHeaders);
    for await (const line of untilBroken(stream.lines)) {
      const { step, ...change } = line;
      const { position, status } = line;
      const mayResume = status === 500;
      if (mayResume) failures += 1;
      if (status !== undefined && ((status < 500 && !mayResume) || failures > FAILURES_MAX)) {
        throw refusalOf(status, JSON.stringify(line));
      }
      if (status !== undefined) break;
      if (line.key !== undefined) changes.push(change as SentChange);
      if (position === undefined) continue;
      if (position !== after) failures = 0;
      after = position;
      session.noteFrom(stream.url, position);
      if (changes.length > 0) changes.push({ ...changes.pop()!, position });
      else await options.onPosition?.(position);
      for (const change of changes.splice(0)) {
        signal?.throwIfAborted();
        yield change;
      }
      // A node sets `step` to warn that it may be out of date. Leave it only for a warning in a heartbeat: a
      // node that still delivers changes is not cut off.
      const isWarning = step !== undefined && line.key === undefined && !isFirst;
      behindMs = isWarning ? behindMs + (heartbeatMsOf(stream.headers) ?? BEHIND_MS) : 0;
      if (isWarning && (step !== 'behind' || behindMs >= BEHIND_MS)) {
        // Leaving moves the reads too. If old data will do, that pays only while some node has newer data.
        if (!session.nodes.acceptsOldData(options.read) || (await session.nodes.hasPrimary())) break;
        behindMs = 0;
      }
      isFirst = false;
    }
    signal?.throwIfAborted();
    session.nodes.leaveReader(stream.url);
    await sleep(RETRY_MS, signal);
  }
}

/** @param reached returns the last position that the watch has reached, if it has reached one. */
function openStream(
  session: Session,
  options: StreamOptions,
  bytes: 'base64' | undefined,
  reached: () => string | undefined,
  requestHeaders: RequestHeaders = {},
): Promise<LineStream<Line>> {
  const { prefix, key, values, wait } = options;
  const after = reached();
  const initial = after === undefined ? options.initial : undefined;
  const target = `/watch${queryOf({ prefix, key, values, bytes, after, initial, wait })}`;
  const silentMs = (headers: ResponseHeaders): number => {
    const heartbeatMs = heartbeatMsOf(headers);
    // Before the first position, the node may be listing keys, and may pause for longer than a heartbeat.
    return heartbeatMs === undefined || reached() === undefined ? SILENT_MS : SILENT_HEARTBEATS * heartbeatMs;
  };
  const request = { method: 'GET', target, headers: requestHeaders, level: options.read } as const;
  return session.lines(request, options, silentMs, after ? undefined : session.position);
}

/** Returns the interval of heartbeats that a node announces. Only nodes with an arbiter announce one. */
function heartbeatMsOf(headers: ResponseHeaders): number | undefined {
  const seconds = Number(headers.get('shiplog-heartbeat'));
  return seconds > 0 ? 1_000 * seconds : undefined;
}

async function* untilBroken(lines: AsyncIterable<Line>): AsyncGenerator<Line, void> {
  try {
    yield* lines;
  } catch {
    // The caller resumes at the next node.
  }
}
