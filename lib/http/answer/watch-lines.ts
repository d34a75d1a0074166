/** Formats the events of a watch as JSON lines or as server-sent events. */
import { formatPosition } from '../../protocol/position.ts';
import { formatDeadline } from '../../protocol/row.ts';
import type { StepDoubt } from '../../protocol/status-document.ts';
import type { WatchEvent } from '../../services/watch/watcher.ts';
import type { Problem } from './problem.ts';
import { NDJSON_TYPE } from './progress-lines.ts';
import type { Route } from '../route.ts';

export interface WatchFormat {
  readonly contentType: string;
  readonly event: (json: string, position: string | undefined) => string;
  /** Formats an error for the watch stream. `line` is the error as one line of JSON, with its newline. */
  readonly problem: (line: string) => string;
}

const LINES: WatchFormat = {
  contentType: NDJSON_TYPE,
  event: (json) => `${json}\n`,
  problem: (line) => line,
};
const EVENTS: WatchFormat = {
  contentType: 'text/event-stream',
  event: (json, position) => `${position === undefined ? '' : `id: ${position}\n`}data: ${json}\n\n`,
  problem: (line) => `event: problem\ndata: ${line}\n`,
};

export function watchFormatOf(accept = ''): WatchFormat {
  return accept.toLowerCase().includes(EVENTS.contentType) ? EVENTS : LINES;
}

/**
 * For a client of server-sent events, converts a 503 into a 200 with one error event. An EventSource reconnects
 * when a 200 stream ends, but never after another status.
 */
export function problemAsEvent(
  problem: Problem,
  route: Route | undefined,
  accept: string | undefined,
): Problem {
  if (problem.status !== 503 || route?.sendsEvents !== true || watchFormatOf(accept) !== EVENTS) {
    return problem;
  }
  const { 'Retry-After': retryAfterS = '1', ...headers } = problem.headers;
  return {
    status: 200,
    headers: { ...headers, 'Content-Type': EVENTS.contentType },
    body: `retry: ${Number(retryAfterS) * 1_000}\n${EVENTS.problem(problem.body)}`,
  };
}

/** @param doubt why this node may be missing changes. It becomes the event's field `step`. */
export function watchLine(
  format: WatchFormat,
  { key, value, isBinary, expiresAtMs, deleted, kept, position }: WatchEvent,
  doubt: StepDoubt | undefined,
): string {
  const shown = position && formatPosition(position);
  const expires = expiresAtMs == null ? undefined : formatDeadline(expiresAtMs);
  const text = isBinary ? undefined : value?.toString();
  const base64 = isBinary ? value?.toString('base64') : undefined;
  return format.event(
    JSON.stringify({ key, value: text, base64, expires, deleted, kept, position: shown, step: doubt }),
    shown,
  );
}
