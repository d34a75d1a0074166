/**
 * A batch on its way to a node, and what comes back: what http/ does, also where one node passes it on to
 * another.
 */
import type { AckLevel } from '../../../lib/protocol/ack-level.ts';
import { ShiplogError, unreachable } from '../../../lib/base/errors.ts';
import { type Position, formatPosition, parsePosition } from '../../../lib/protocol/position.ts';
import { errorFromProblem } from '../../../lib/protocol/problem.ts';
import type { Node } from '../../../lib/node/node.ts';
import { type BatchResult, type BatchWrite, executeBatch } from '../../../lib/services/write-api.ts';
import { forwardBy } from '../../support/forward.ts';
import type { WriteAnswer } from './write-answer.ts';

interface Durability {
  readonly ack: AckLevel;
  readonly timeoutMs: number;
}

/** @returns an answer for each operation. */
export async function sendBatch(
  node: Node,
  writes: readonly BatchWrite[],
  durability: Durability,
): Promise<readonly WriteAnswer[]> {
  const route = await node.routing.writeRoute();
  switch (route.kind) {
    case 'local':
      return answersTo(writes, await executeBatch(node.writes, writes, durability));
    case 'forward':
      return await passOn(node, route.primaryUrl, writes, durability);
    case 'redirect':
      throw new ShiplogError('no-primary', 'no client follows redirects here');
    default:
      return unreachable(route);
  }
}

async function passOn(
  node: Node,
  primaryUrl: string,
  writes: readonly BatchWrite[],
  durability: Durability,
): Promise<readonly WriteAnswer[]> {
  const request = {
    method: 'POST',
    target: `/batch?ack=${durability.ack}&timeout=${durability.timeoutMs}ms`,
    headers: {},
    body: batchBody(writes),
  };
  const response = await forwardBy(node, primaryUrl, request, durability);
  if (response === 'local') return answersTo(writes, await executeBatch(node.writes, writes, durability));
  const { status, body } = response;
  switch (status) {
    case 200:
      return answersTo(writes, resultIn(body));
    case 412:
      return writes.map(() => REFUSED);
    default:
      throw errorFromProblem(status, body);
  }
}

const REFUSED: WriteAnswer = { outcome: 'failed', ackReached: null, position: null };

function answersTo(writes: readonly BatchWrite[], result: BatchResult): readonly WriteAnswer[] {
  if (result.outcome === 'precondition-failed') return writes.map(() => REFUSED);
  const { ack, position, results } = result;
  // Of what was not there, the state that says so.
  return results.map((each) =>
    each.outcome === 'written'
      ? { outcome: 'ok', ackReached: ack, position: each.position }
      : { outcome: 'not-found', ackReached: null, position },
  );
}

// ——— in between ———

type SentWrite = Pick<BatchWrite, 'operation'> & {
  readonly ifMatch: string | null;
  readonly isOnlyIfAbsent: boolean;
};

function batchBody(writes: readonly BatchWrite[]): Buffer {
  const sent = writes.map(({ operation, condition: { ifMatch, ifNoneMatch } }): SentWrite => ({
    operation,
    ifMatch: ifMatch === undefined ? null : ifMatch === '*' ? '*' : formatPosition(ifMatch[0]!),
    isOnlyIfAbsent: ifNoneMatch !== undefined,
  }));
  return Buffer.from(JSON.stringify(sent));
}

/** Conditions are those that the simulation's clients know, each with one position or `*`. */
export function batchIn(body: Uint8Array): readonly BatchWrite[] {
  const sent = JSON.parse(Buffer.from(body).toString('utf8'), reviveBuffer) as readonly SentWrite[];
  return sent.map(({ operation, ifMatch, isOnlyIfAbsent }) => ({
    operation,
    condition: {
      ...(ifMatch !== null && { ifMatch: ifMatch === '*' ? ('*' as const) : [positionIn(ifMatch)] }),
      ...(isOnlyIfAbsent && { ifNoneMatch: '*' as const }),
    },
  }));
}

type WrittenBatch = Extract<BatchResult, { readonly outcome: 'written' }>;

export function resultBody({ position, ack, results }: WrittenBatch): Buffer {
  const shown = (each: Position | null): string | null => (each === null ? null : formatPosition(each));
  return Buffer.from(
    JSON.stringify({
      position: shown(position),
      ack,
      results: results.map((each) =>
        each.outcome === 'written'
          ? { outcome: 'written', position: shown(each.position) }
          : { outcome: 'absent' },
      ),
    }),
  );
}

function resultIn(body: Uint8Array): WrittenBatch {
  const { position, ack, results } = JSON.parse(Buffer.from(body).toString('utf8')) as {
    readonly position: string | null;
    readonly ack: WrittenBatch['ack'];
    readonly results: readonly {
      readonly outcome: 'written' | 'absent';
      readonly position?: string | null;
    }[];
  };
  const shown = (text: string | null | undefined): Position | null =>
    text == null ? null : positionIn(text);
  return {
    outcome: 'written',
    position: shown(position),
    ack,
    results: results.map((each) =>
      each.outcome === 'written'
        ? { outcome: 'written', position: shown(each.position) }
        : { outcome: 'absent' },
    ),
  };
}

function positionIn(text: string): Position {
  const position = parsePosition(text);
  if (position === undefined) throw new Error(`${text} is no position`);
  return position;
}

/** Turns what `JSON.stringify` makes of a Buffer into a Buffer again. */
function reviveBuffer(_name: string, parsed: unknown): unknown {
  const { type, data } = (parsed ?? {}) as Partial<ReturnType<Buffer['toJSON']>>;
  return type === 'Buffer' ? Buffer.from(data!) : parsed;
}
