/** `POST /redis` lets the primary evaluate a gateway's transactions. redis/protocol/redis-document.ts has its messages. */
import { ShiplogError } from '../../base/errors.ts';
import type { PollWrite } from '../../services/write-api.ts';
import { type WaitQueuePoll, emptyPoll } from '../protocol/wait-queue-document.ts';
import type { ByteRange } from '../../protocol/operation-codec.ts';
import { IDEMPOTENCY_RECORD_HEADER, REDIS_BODY_BYTES_MAX } from '../protocol/redis-document.ts';
import { UsualAnswer, writtenKind } from '../../http/answer/data-answer.ts';
import { rangeOf } from '../../http/answer/json-value.ts';
import { redisRequestIn } from './redis-request.ts';
import { admitBatch } from '../../http/data/batch.ts';
import type { CallContext, DataRequest } from '../../http/data/data-request.ts';
import { boundsOf } from '../../http/data/many-keys.ts';
import { type ParsedWrite, WriteCall } from '../../http/data/write-call.ts';

const BOUNDS = boundsOf(REDIS_BODY_BYTES_MAX);

export function redis(request: DataRequest, calls: CallContext): void {
  new WriteCall(request, calls).begin(parse, BOUNDS);
}

/** @throws ShiplogError */
export function admitRedis(request: DataRequest): void {
  admitBatch(request);
  if (request.idempotencyKey === undefined) {
    throw new ShiplogError('bad-request', 'the request has no Idempotency-Key, which a gateway always sends');
  }
}

function parse(call: WriteCall, body: ByteRange | undefined): ParsedWrite {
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
    durability: head.writing.durability,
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
  return () => ({
    kind: 'redis',
    ...terms,
    document,
    request: call.idempotentRequestOf([body!])!,
    // A replica may repeat a forwarded request, and the gateway would not know of that attempt.
    needsRecord: head.isForwarded || head.headers[IDEMPOTENCY_RECORD_HEADER] !== undefined,
    poll: line && pollOf(line),
    onResult: ({ text, isRecorded, ack, position, evaluationMs, declined, heldMs = 0 }) => {
      request.redis = { evaluationMs, declined };
      request.beganMs += heldMs;
      const response = rangeOf(`{"isRecorded":${isRecorded},"answer":${text}}\n`);
      call.respond(
        new UsualAnswer(writtenKind(ack, 'json'), position ?? call.visiblePosition(), undefined, response),
      );
    },
    onFailed: (error) => call.onFailed(error),
  });
}
