/** Parses the parameters that data requests share: a write's durability, and how fresh the node has to be. */
import type { IncomingHttpHeaders } from 'node:http';

import { ACK_LEVEL_EXPECTED, parseAckLevel } from '../../protocol/ack-level.ts';
import { ShiplogError, unexpectedText } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { FILL_HEADER, SEES_FILLS_HEADER } from '../../protocol/eviction-bound.ts';
import { type Position, parsePosition } from '../../protocol/position.ts';
import {
  READ_HEADER,
  READ_LEVEL_EXPECTED,
  type ReadLevel,
  parseReadLevel,
} from '../../protocol/read-level.ts';
import type { WriteDurability } from '../../services/write-api.ts';
import type { Query } from './query.ts';

export interface Freshness {
  /** The request waits until this node has reached this log position. */
  readonly min: Position | undefined;
  readonly waitMs: number;
  /** It is undefined if the request leaves the choice to the node. */
  readonly level: ReadLevel | undefined;
  /** True if a read on a replica has to show the fills that the primary has answered. */
  readonly seesFills: boolean;
}

export interface DataParameters extends Freshness {
  readonly durability: WriteDurability;
}

/** The query parameters that every read accepts, and those that every write accepts. */
export const READ_PARAMETERS = ['min', 'wait', 'read'];
export const WRITE_PARAMETERS = ['min', 'wait', 'ack', 'timeout'];
export const MIN_HEADER = 'Shiplog-Min-Position';

/**
 * @param known the names of all parameters that the route accepts.
 * @throws ShiplogError `unknown-parameter`, `bad-request`.
 */
export function parametersOf(
  query: Query,
  headers: IncomingHttpHeaders,
  known: readonly string[],
): DataParameters {
  for (const name of query.keys()) if (!known.includes(name)) throw unknownParameter(name);
  const minHeader = headers['shiplog-min-position'];
  if (query.has('min') && minHeader !== undefined) {
    throw new ShiplogError(
      'bad-request',
      'min comes both in the query and as Shiplog-Min-Position, expected one of them',
    );
  }
  const min = query.get('min') ?? minHeader;
  const ack = query.get('ack');
  const level = readLevelOf(query.get('read') ?? headers[READ_HEADER]);
  const fill = headers[FILL_HEADER];
  if (fill !== undefined && fill !== 'true') throw unexpectedText('Shiplog-Fill', String(fill), 'true');
  const seesFills = headers[SEES_FILLS_HEADER] === 'true';
  const timeoutMs = query.durationMs('timeout', LIMITS.requestWaitMsMax);
  return {
    min: typeof min === 'string' ? positionOf('min', min) : undefined,
    waitMs: query.durationMs('wait', LIMITS.requestWaitMsMax) ?? LIMITS.positionWaitMs,
    level,
    seesFills: seesFills || level === 'step',
    durability: {
      ...(ack !== undefined && { ack: levelOf(ack) }),
      ...(timeoutMs !== undefined && { timeoutMs }),
      ...((fill !== undefined || seesFills) && ack === undefined && { mayFill: true }),
    },
  };
}

/**
 * Refuses `ack=memory` for a write of many batches, whose progress must be on disk.
 * @param write names the kind of write in the error message.
 * @throws ShiplogError `bad-request`.
 */
export function refuseUnsynced({ ack }: WriteDurability, write: string): void {
  if (ack !== 'memory') return;
  throw new ShiplogError(
    'bad-request',
    `ack is memory, expected local, step, all, or a number of replicas: ${write} always syncs its writes`,
  );
}

function unknownParameter(name: string): ShiplogError {
  if (WRITE_PARAMETERS.includes(name)) {
    return new ShiplogError(
      'unknown-parameter',
      `the parameter ${name} is for writes; reads take min, wait and read`,
    );
  }
  if (name === 'read') {
    return new ShiplogError('unknown-parameter', 'the parameter read is for reads; writes take ack=step');
  }
  return new ShiplogError(
    'unknown-parameter',
    `there is no parameter ${JSON.stringify(name.slice(0, 100))}; ` +
      'a question mark inside a key is written %3F',
  );
}

/**
 * Parses a log position such as `1.c04d-42`. `name` identifies the parameter in the error message.
 * @throws ShiplogError `bad-request`.
 */
export function positionOf(name: string, text: string): Position {
  const position = parsePosition(text);
  if (position === undefined) {
    throw unexpectedText(name, text, 'a position as answers carry it, like 1.c04d-42');
  }
  return position;
}

function readLevelOf(text: string | string[] | undefined): ReadLevel | undefined {
  if (text === undefined) return undefined;
  const level = parseReadLevel(String(text));
  if (level === undefined) throw unexpectedText('read', String(text), READ_LEVEL_EXPECTED);
  return level;
}

function levelOf(text: string): NonNullable<WriteDurability['ack']> {
  const level = parseAckLevel(text);
  if (level === undefined) throw unexpectedText('ack', text, ACK_LEVEL_EXPECTED);
  return level;
}

export const BYTES_PARAMETER = 'bytes';

/**
 * Returns whether the query has `bytes=base64`.
 * @throws ShiplogError `bad-request` if it names another encoding.
 */
export function acceptsBase64(query: Query): boolean {
  return query.matching(BYTES_PARAMETER, /^base64$/, 'base64') !== undefined;
}
