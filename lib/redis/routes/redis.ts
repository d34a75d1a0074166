/** `POST /redis` lets the primary evaluate a gateway's transactions. redis/protocol/redis-document.ts has its messages. */
import { ShiplogError } from '../../base/errors.ts';
import { keysInBody } from '../../http/access/prefix-rules.ts';
import { WRITE_PARAMETERS } from '../../http/request/parameters.ts';
import type { PollWrite, RedisResult } from '../primary/commands/redis-write.ts';
import { type WaitQueuePoll, emptyPoll } from '../protocol/wait-queue-document.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import { IDEMPOTENCY_RECORD_HEADER, REDIS_BODY_BYTES_MAX, REDIS_ROUTE } from '../protocol/redis-document.ts';
import { UsualAnswer, writtenKind } from '../../http/answer/data-answer.ts';
import { rangeOf } from '../../http/answer/json-value.ts';
import { redisRequestIn } from './redis-request.ts';
import { admitBatch } from '../../http/data/batch.ts';
import type { DataCall, DataRequest } from '../../http/data/data-request.ts';
import { boundsOf } from '../../http/data/many-keys.ts';
import { type ParseWrite, type ParsedWrite, WriteCall } from '../../http/data/write-call.ts';
import type { RedisSupport } from '../primary/redis-support.ts';

const BOUNDS = boundsOf(REDIS_BODY_BYTES_MAX);

export function commandsCall(redis: RedisSupport): DataCall {
  const parseBody: ParseWrite = (call, body) => parse(redis, call, body);
  return {
    methods: ['POST'],
    path: REDIS_ROUTE,
    scope: 'client-write',
    prefixRule: keysInBody,
    query: WRITE_PARAMETERS,
    bodies: 'of writes',
    admit,
    answer: (request, calls) => new WriteCall(request, calls).begin(parseBody, BOUNDS),
    // A gateway tests whether a URL passes this route with a request that lacks an idempotency key.
    isProbe: ({ idempotencyKey }, status) => status === 400 && idempotencyKey === undefined,
  };
}

/** @throws ShiplogError */
function admit(request: DataRequest): void {
  admitBatch(request);
  if (request.idempotencyKey === undefined) {
    throw new ShiplogError('bad-request', 'the request has no Idempotency-Key, which a gateway always sends');
  }
}

function parse(redis: RedisSupport, call: WriteCall, body: ByteRange | undefined): ParsedWrite {
  const { request } = call;
  const { head, grant } = request;
  // A body that has arrived with its head has passed no bound yet.
  if (body!.end - body!.start > BOUNDS.bytesMax) throw BOUNDS.tooLarge(`${body!.end - body!.start} bytes`);
  const { line, ...document } = redisRequestIn(body!);
  if (line !== undefined) {
    call.cancellation = () => Buffer.from(JSON.stringify({ ...document, line: emptyPoll(line.session) }));
  }
  const terms = {
    grant,
    durability: head.parameters.durability,
    noteKey: (key: string) => call.noteKey(key),
  };
  const pollOf = ({ places, ...poll }: WaitQueuePoll): PollWrite => ({
    ...poll,
    places: places.map(({ request: text, ...registration }) => {
      const registrationBody = rangeOf(text);
      const ids = call.idempotentRequestOf([registrationBody], registration.id)!;
      return {
        ...registration,
        write: { ...terms, document: redisRequestIn(registrationBody), request: ids, needsRecord: false },
      };
    }),
    caller: request.requester,
  });
  return () => {
    const executing = redis.execute({
      ...terms,
      document,
      request: call.idempotentRequestOf([body!])!,
      // A replica may repeat a forwarded request, and the gateway would not know of that attempt.
      needsRecord: head.isForwarded || head.headers[IDEMPOTENCY_RECORD_HEADER] !== undefined,
      poll: line && pollOf(line),
    });
    void executing.then(
      (result) => respond(call, result),
      (error: unknown) => call.onFailed(error),
    );
  };
}

function respond(call: WriteCall, result: RedisResult): void {
  const { text, isRecorded, ack, position, evaluationMs, declined, heldMs = 0 } = result;
  call.request.evaluation = { evaluationMs, declined };
  call.request.beganMs += heldMs;
  const body = rangeOf(`{"isRecorded":${isRecorded},"answer":${text}}\n`);
  call.respond(
    new UsualAnswer(writtenKind(ack, 'json'), position ?? call.visiblePosition(), undefined, body),
  );
}
