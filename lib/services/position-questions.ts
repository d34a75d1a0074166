/**
 * The two questions with which a replica learns how far it has to apply the log before a read: the read index
 * (freshness/current-reads.ts), and the position of fills (fill-reads.ts). They share one route.
 */
import * as v from 'valibot';
import { ShiplogError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { validated } from '../base/schema.ts';
import { type PeerCalls, peerAnswer, readPeerCall } from '../cluster/peers/peer-calls.ts';
import type { TransportRequest, TransportResponse } from '../env/network/transport.ts';
import { type Position, formatPosition, parsePosition } from '../protocol/position.ts';
import type { ReadIndex, ReadKeys } from './read-api.ts';

export const FILLS_PATH = '/peer/fills';

/** A read that misses more keys than this asks for all fills. */
const ASKED_KEYS_MAX = 64;

const READ_INDEX_QUESTION = { keys: [], mustBeCurrent: true };
const KEY = v.pipe(v.string(), v.maxBytes(LIMITS.keyBytesMax));
const FILLS_QUESTION = v.union([
  v.object({ keys: v.pipe(v.array(KEY), v.maxLength(ASKED_KEYS_MAX)) }),
  v.object({ prefix: KEY }),
]);
const ANSWER = v.object({ position: v.string(), isSure: v.optional(v.boolean(), false) });

export interface PositionAnswers {
  readIndex(): Promise<ReadIndex>;
  fillsPosition(read: ReadKeys): Promise<Position>;
}

/** Resolves to undefined for a malformed answer. @throws the errors of `PeerCalls.ask`. */
export async function askReadIndex(
  calls: PeerCalls,
  url: string,
  timeoutMs: number,
): Promise<ReadIndex | undefined> {
  const answer = validated(ANSWER, await calls.ask(url, FILLS_PATH, READ_INDEX_QUESTION, timeoutMs));
  const position = parsePosition(answer?.position ?? '');
  return position && { position, isSure: answer!.isSure };
}

/** Resolves to undefined for a malformed answer. @throws the errors of `PeerCalls.ask`. */
export async function askFillsPosition(
  calls: PeerCalls,
  url: string,
  read: ReadKeys,
  timeoutMs: number,
): Promise<Position | undefined> {
  const asked = 'keys' in read && read.keys.length > ASKED_KEYS_MAX ? { prefix: '' } : read;
  return parsePosition(validated(ANSWER, await calls.ask(url, FILLS_PATH, asked, timeoutMs))?.position ?? '');
}

/** @throws ShiplogError `bad-request`; the errors of `answers`. */
export async function servePositionQuestion(
  request: TransportRequest,
  answers: PositionAnswers,
): Promise<TransportResponse> {
  const call = await readPeerCall(request);
  if (call['mustBeCurrent'] === true) {
    const { position, isSure } = await answers.readIndex();
    return peerAnswer({ position: formatPosition(position), isSure });
  }
  const read = validated(FILLS_QUESTION, call);
  if (read === undefined) {
    throw new ShiplogError(
      'bad-request',
      `a request for fills names a prefix, or up to ${ASKED_KEYS_MAX} keys`,
    );
  }
  return peerAnswer({ position: formatPosition(await answers.fillsPosition(read)) });
}
