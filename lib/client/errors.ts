/**
 * Errors that programs usually handle have their own classes. All others are a ShiplogError with a `code`.
 */
import { CodedError } from '../base/coded-error.ts';
import type { ErrorCode } from '../base/errors.ts';

/**
 * A failover discarded the write at the requested log position. For a watch, `extra.fork` is the last
 * position that survived the failover, if the node knows it.
 */
export class PositionLost extends CodedError {}
/**
 * A watch asked for changes that the node has already removed from its log. `extra.oldest` is the earliest
 * position that a watch can pass as `after`.
 */
export class PositionCompacted extends CodedError {}
export class PreconditionFailed extends CodedError {}
export class LimitReached extends CodedError {}
/** The call ended without a confirmation, so the write may or may not have happened. */
export class OutcomeUnknown extends CodedError {}

const CLASSES: Partial<Record<ErrorCode, typeof CodedError>> = {
  'position-lost': PositionLost,
  'position-compacted': PositionCompacted,
  'precondition-failed': PreconditionFailed,
  'limit-reached': LimitReached,
};

/**
 * Converts a node's error response (a JSON problem document) to an error. Any other body gives the error
 * `peer-protocol`.
 */
export function refusalOf(status: number, body: string, retryAfter?: string | null): CodedError {
  try {
    const {
      code,
      detail,
      type: _type,
      title: _title,
      status: _status,
      ...extra
    } = JSON.parse(body) as { code?: ErrorCode; [member: string]: unknown };
    if (code && typeof detail === 'string') {
      return new (CLASSES[code] ?? CodedError)(code, detail, {
        status,
        extra,
        retryAfterS: Number(retryAfter) || undefined,
      });
    }
  } catch {
    // The body is not a problem document; it probably comes from a proxy.
  }
  return new CodedError('peer-protocol', `got HTTP ${status}: ${body.slice(0, 200)}`, { status: 502 });
}
