/** Reports each data call to the traffic meter, and explains the slow ones. */
import { type ByteRange, textOf } from '../../protocol/operation-codec.ts';
import { parsePosition } from '../../protocol/position.ts';
import type { CallPhases } from '../../protocol/traffic-document.ts';
import type { WriteService } from '../../services/write-service.ts';
import { type DataAnswer, POSITION_HEADER } from '../answer/data-answer.ts';
import type { SlowCalls } from '../traffic/slow-calls.ts';
import { type TrafficMeter, isRefusal } from '../traffic/traffic-meter.ts';
import type { DataRequest } from './data-request.ts';

export class CallAccounting {
  readonly meter: TrafficMeter;
  readonly slowCalls: SlowCalls;
  readonly #writes: Pick<WriteService, 'syncTimesOf' | 'invalidationWaitOf'>;

  constructor(
    meter: TrafficMeter,
    slowCalls: SlowCalls,
    writes: Pick<WriteService, 'syncTimesOf' | 'invalidationWaitOf'>,
  ) {
    this.meter = meter;
    this.slowCalls = slowCalls;
    this.#writes = writes;
  }

  noteKey(request: DataRequest, key: string | ByteRange): void {
    if (request.head.isForwarded) return;
    const { keys } = this.meter.sliceAt(request.beganMs);
    if (keys.picks()) keys.add(typeof key === 'string' ? key : textOf(key), request.isRead);
  }

  /** @param answer undefined if the client has left. */
  noteAnswer(request: DataRequest, answer: DataAnswer | undefined, nowMs: number): void {
    // The replica has counted a forwarded write, under the address of its client.
    if (request.head.isForwarded) return;
    const { address } = request.requester;
    request.grant.use?.note(nowMs, address);
    const counts = this.meter.sliceAt(nowMs).clients.of(request.grant.label, address);
    counts.calls += 1;
    counts.receivedBytes += request.upload?.bytes ?? request.bodyBytes;
    if (answer === undefined) return;
    counts.sentBytes += answer.body.end - answer.body.start;
    const { status } = answer;
    if (isRefusal(status) && request.call.isProbe?.(request, status) !== true) counts.refusals += 1;
  }

  noteDuration(request: DataRequest, answer: DataAnswer | undefined, nowMs: number): void {
    const durationMs = nowMs - request.beganMs;
    if (durationMs < this.slowCalls.thresholdMs || !this.slowCalls.admit(durationMs)) return;
    const { firstKey, isRead, beganMs } = request;
    const invalidation =
      isRead || firstKey === undefined ? undefined : this.#writes.invalidationWaitOf(firstKey, beganMs);
    this.slowCalls.log({
      call: request.call.path.replaceAll('/', ''),
      key: firstKey ?? request.keyText(),
      token: request.grant.label,
      address: request.head.isForwarded ? null : request.requester.address,
      status: answer?.status ?? null,
      durationMs: Math.round(durationMs),
      phases: this.#phasesOf(request, answer, nowMs, invalidation?.waitedMs),
      ...(invalidation !== undefined && { gateway: invalidation.cacheName }),
      ...(request.evaluation?.declined !== undefined && { declined: request.evaluation.declined }),
    });
  }

  #phasesOf(
    request: DataRequest,
    answer: DataAnswer | undefined,
    nowMs: number,
    recallMs: number | undefined,
  ): CallPhases {
    const uploadMs = request.upload?.durationMs ?? 0;
    const receivedMs = request.beganMs + uploadMs;
    const evaluationMs = request.evaluation?.evaluationMs;
    const waits = {
      ...(recallMs !== undefined && { recallMs: Math.round(recallMs) }),
      ...(evaluationMs !== undefined && { evaluationMs: Math.round(evaluationMs) }),
      ...this.#waitsOf(request, answer, receivedMs + (recallMs ?? 0) + (evaluationMs ?? 0), nowMs),
    };
    const explainedMs = Object.values(waits).reduce((sum, ms) => sum + ms, 0);
    return {
      ...(request.upload !== undefined && { uploadMs: Math.round(uploadMs) }),
      queueMs: Math.max(0, Math.round(nowMs - receivedMs - explainedMs)),
      ...waits,
    };
  }

  #waitsOf(
    request: DataRequest,
    answer: DataAnswer | undefined,
    sinceMs: number,
    nowMs: number,
  ): Omit<CallPhases, 'queueMs'> {
    if (request.isRead) return { diskMs: Math.round(request.diskMs) };
    if (request.forwardedMs !== undefined) return { primaryMs: Math.round(nowMs - request.forwardedMs) };
    // A write that gets 504 was stored, or may have been. Any other refused write has waited for no replica.
    const wasRefused = answer === undefined || (isRefusal(answer.status) && answer.status !== 504);
    const lsn = wasRefused ? undefined : parsePosition(answer.headers[POSITION_HEADER] ?? '')?.lsn;
    const times = this.#writes.syncTimesOf(lsn ?? Number.POSITIVE_INFINITY, sinceMs);
    if (times === undefined) return {};
    return {
      diskMs: Math.round(times.diskMs),
      replicaMs: lsn === undefined ? 0 : Math.round(nowMs - times.durableMs),
    };
  }
}
