/** Describes the request with which a gateway lets the primary evaluate its transactions. */
import type { WaitQueueAnswer } from '../protocol/wait-queue-document.ts';
import { IDEMPOTENCY_RECORD_HEADER, REDIS_ROUTE, type RedisResponse } from '../protocol/redis-document.ts';
import { unexpected } from '../../client/errors.ts';
import { type Call, askingForFill, document } from '../../client/calls/calls.ts';

export interface RedisTerms {
  /** The stored keys that the commands name. */
  readonly keys: readonly string[];
  /** A script may change any key of its database, which has this prefix. */
  readonly anyKeyUnder: string | undefined;
  readonly mayFill: boolean;
}

export interface RedisResult extends RedisResponse {
  readonly isFill: boolean;
  readonly position: string | null;
}

/**
 * This request has neither commands nor an idempotency key, so it can't write. Each node that has the route refuses it
 * at once with `bad-request`, whatever its role.
 */
export const REDIS_PROBE: Call<unknown> = {
  ...document(REDIS_ROUTE),
  method: 'POST',
  headers: { 'content-type': 'application/json' },
  body: '{}',
};

export function waitQueuePoll(body: string): Call<WaitQueueAnswer> {
  const plain = document<{ readonly answer?: WaitQueueAnswer } | null>(REDIS_ROUTE);
  return {
    ...REDIS_PROBE,
    body,
    isWrite: true,
    mayLackRoute: true,
    // A poll must not queue behind the writes that it waits for.
    lane: 'lock',
    read: (bytes, headers) => {
      const { answer } = plain.read(bytes, headers) ?? {};
      return Array.isArray(answer?.outcomes) ? answer : unexpected('other JSON', 'an answer to a poll');
    },
  };
}

export function redisCall(body: string, { keys, anyKeyUnder, mayFill }: RedisTerms): Call<RedisResult> {
  const plain = document<Partial<RedisResponse> | null>(REDIS_ROUTE);
  const call: Call<RedisResult> = {
    method: 'POST',
    target: REDIS_ROUTE,
    headers: { 'content-type': 'application/json' },
    body,
    isWrite: true,
    writtenKeys: () => keys,
    anyKeyUnder,
    mayLackRoute: true,
    headersForRecord: (result) =>
      (result as RedisResponse).isRecorded ? undefined : { [IDEMPOTENCY_RECORD_HEADER]: 'true' },
    read: (bytes, headers) => {
      const { answer, isRecorded = false } = plain.read(bytes, headers) ?? {};
      if (answer === undefined) unexpected('other JSON', 'an answer to Redis commands');
      const position = headers.get('shiplog-position') ?? null;
      return { answer, isRecorded, isFill: headers.get('shiplog-ack') === 'memory', position };
    },
  };
  return mayFill ? askingForFill(call) : call;
}
