/** The events of a watch as text: a line of JSON each, or the same as server-sent events. */
import { formatPosition } from '../../base/position.ts';
import { formatDeadline } from '../../base/row.ts';
import type { StepDoubt, WatchEvent } from '../../node/node-api.ts';
import { NDJSON_TYPE } from './progress-lines.ts';

export interface WatchFormat {
  readonly contentType: string;
  readonly event: (json: string, position: string | undefined) => string;
  /** @param line a problem document with its newline. */
  readonly problem: (line: string) => string;
}

const LINES: WatchFormat = { contentType: NDJSON_TYPE, event: (json) => `${json}\n`, problem: (line) => line };
const EVENTS: WatchFormat = {
  contentType: 'text/event-stream',
  event: (json, position) => `${position === undefined ? '' : `id: ${position}\n`}data: ${json}\n\n`,
  problem: (line) => `event: problem\ndata: ${line}\n`,
};

export function watchFormatOf(accept = ''): WatchFormat {
  return accept.toLowerCase().includes(EVENTS.contentType) ? EVENTS : LINES;
}

/** @param doubt is told with a position alone: a node that is cut off must not look like a cluster in which nothing happens. */
export function watchLine(format: WatchFormat, { key, value, expiresAtMs, deleted, position }: WatchEvent, doubt: StepDoubt | undefined): string {
  const shown = position && formatPosition(position);
  const expires = expiresAtMs == null ? undefined : formatDeadline(expiresAtMs);
  return format.event(JSON.stringify({ key, value: value?.toString(), expires, deleted, position: shown, step: doubt }), shown);
}
