/**
 * Lists the reasons why Shiplog's own HTTP parser (the "fast path") passes a connection to node:http instead
 * of serving it. The metrics have a counter for each reason.
 */
import { FOREIGN_REASONS, type ForeignReason } from './request-reader.ts';

const OWN_REASONS = [
  /** The server has too many unanswered requests. The new one goes to node:http to be refused. */
  'overload',
  /** The request's body does not fit in the memory that is set aside for request bodies. */
  'memory',
  /**
   * The body has not fully arrived, and the request is likely to be refused. node:http can send a refusal
   * without waiting for the body.
   */
  'refused',
  /** The client stalls in the middle of a request, or sends its headers in too many small chunks. */
  'slow',
  'half-closed',
  'closing',
] as const;

export const FALLBACK_REASONS = [...FOREIGN_REASONS, ...OWN_REASONS] as const;
export type FallbackReason = ForeignReason | (typeof OWN_REASONS)[number];
