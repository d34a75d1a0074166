/** Follows `GET /watch`, and goes on at another node when the stream ends. */
import { CodedError } from '../base/coded-error.ts';
import type { CallOptions, Change } from './call-types.ts';
import { queryOf } from './calls.ts';
import { refusalOf } from './errors.ts';
import type { Session } from './session.ts';
import { sleep } from './time.ts';

/** `timeout` says how long a watch tries to find a node, each time it has none. */
export interface WatchOptions extends CallOptions {
  /** Without any prefix or key: all keys. */
  readonly prefix?: string | readonly string[] | undefined;
  readonly key?: string | readonly string[] | undefined;
  /**
   * The position of a change that was handled. Default: from the moment at which the loop over the watch has
   * reached a node.
   */
  readonly after?: string | undefined;
  /** Without `after`: first all keys as they are now. */
  readonly initial?: boolean | undefined;
  readonly values?: boolean | undefined;
  /**
   * Hears where the watch is when it begins, and while no key changes. A position that is saved then does not
   * fall out of the log.
   */
  readonly onPosition?: ((position: string) => unknown) | undefined;
}

/** A change, a position alone, or the problem with which the stream ends. */
type Line = Partial<Change> & { readonly step?: string; readonly status?: number };

/** Two of the node's signs of life are missing. */
const SILENT_MS = 11_000;
const RETRY_MS = 100;
/** At one position. By then every node has had its turn. */
const FAILURES_MAX = 16;

export async function* watch(session: Session, options: WatchOptions): AsyncGenerator<Change, void> {
  const { prefix, key, values, signal } = options;
  if ((prefix ?? key) && !queryOf({ prefix, key })) throw new CodedError('bad-request', 'no key to watch');
  for (let { after } = options, failures = 0; ; await sleep(RETRY_MS, signal)) {
    const target = `/watch${queryOf({ prefix, key, values, after, initial: after === undefined ? options.initial : undefined })}`;
    // Held until their batch is whole: the next node would send them again.
    const changes: Change[] = [];
    let isFirst = true;
    for await (const line of untilBroken(
      await session.lines<Line>(
        { method: 'GET', target },
        options,
        SILENT_MS,
        after ? undefined : session.position,
      ),
    )) {
      const { step, ...change } = line;
      const { position, status } = line;
      if (status && (status < 500 || (status === 500 && (failures += 1) > FAILURES_MAX))) {
        throw refusalOf(status, JSON.stringify(line));
      }
      if (line.key !== undefined) changes.push(change as Change);
      if (position === undefined) continue;
      if (position !== after) failures = 0;
      session.note((after = position));
      if (changes.length > 0) changes.push({ ...changes.pop()!, position });
      else await options.onPosition?.(position);
      for (const change of changes.splice(0)) {
        signal?.throwIfAborted();
        yield change;
      }
      // A node that is out of step and has no changes to send may be cut off from the others.
      if (step !== undefined && line.key === undefined && !isFirst) break;
      isFirst = false;
    }
    signal?.throwIfAborted();
    session.nodes.leave();
  }
}

async function* untilBroken(lines: AsyncIterable<Line>): AsyncGenerator<Line, void> {
  try {
    yield* lines;
  } catch {
    // The next node goes on.
  }
}
