/** Follows `GET /watch`, and resumes at another node when the stream ends. */
import { CodedError } from '../base/coded-error.ts';
import type { CallOptions, Change } from './call-types.ts';
import { queryOf } from './calls/calls.ts';
import { refusalOf } from './errors.ts';
import type { Session } from './session.ts';
import { sleep } from './time/deadline.ts';

/** Options for a watch. `timeout` limits each search for a node that responds, not the watch itself. */
export interface WatchOptions extends CallOptions {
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

/** A line of the stream: a change, a bare position, or the error that ends the stream. */
type Line = Partial<Change> & { readonly step?: string; readonly status?: number };

/**
 * The watch switches to another node if the current one sends nothing for this long, which is two missed
 * heartbeats.
 */
const SILENT_MS = 11_000;
const RETRY_MS = 100;
/**
 * The watch gives up after this many internal server errors (500) without any progress. It switches to the
 * next node after each error. The limit is high enough for every node to be tried.
 */
const FAILURES_MAX = 16;

export async function* watch(session: Session, options: WatchOptions): AsyncGenerator<Change, void> {
  const { prefix, key, signal } = options;
  if ((prefix ?? key) && !queryOf({ prefix, key })) throw new CodedError('bad-request', 'no key to watch');
  let { after } = options;
  let failures = 0;
  for (;;) {
    // Buffer the changes of a batch until its last line, which is the one with a position. If the stream
    // breaks in mid-batch, the next node resends the whole batch. Without the buffer, the caller would get
    // some changes twice.
    const changes: Change[] = [];
    let isFirst = true;
    for await (const line of untilBroken(await openStream(session, options, after))) {
      const { step, ...change } = line;
      const { position, status } = line;
      if (status === 500) failures += 1;
      if (status !== undefined && (status < 500 || failures > FAILURES_MAX)) {
        throw refusalOf(status, JSON.stringify(line));
      }
      if (line.key !== undefined) changes.push(change as Change);
      if (position === undefined) continue;
      if (position !== after) failures = 0;
      after = position;
      session.note(position);
      if (changes.length > 0) changes.push({ ...changes.pop()!, position });
      else await options.onPosition?.(position);
      for (const change of changes.splice(0)) {
        signal?.throwIfAborted();
        yield change;
      }
      // Switch to another node if this one may be cut off from the cluster. A node sets the field `step` to
      // warn that it may be out of date. Act on that warning only in a heartbeat: a node that still delivers
      // changes is not cut off.
      if (step !== undefined && line.key === undefined && !isFirst) break;
      isFirst = false;
    }
    signal?.throwIfAborted();
    session.nodes.leaveReader();
    await sleep(RETRY_MS, signal);
  }
}

function openStream(
  session: Session,
  options: WatchOptions,
  after: string | undefined,
): Promise<AsyncIterable<Line>> {
  const { prefix, key, values } = options;
  const initial = after === undefined ? options.initial : undefined;
  const target = `/watch${queryOf({ prefix, key, values, after, initial })}`;
  return session.lines({ method: 'GET', target }, options, SILENT_MS, after ? undefined : session.position);
}

async function* untilBroken(lines: AsyncIterable<Line>): AsyncGenerator<Line, void> {
  try {
    yield* lines;
  } catch {
    // Ignore the broken stream: the caller resumes at the next node.
  }
}
