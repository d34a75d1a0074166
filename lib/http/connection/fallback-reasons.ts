/** Why the fast path passes a connection to node:http. The metrics count each reason. */
import { FOREIGN_REASONS, type ForeignReason } from './request-reader.ts';

const OWN_REASONS = [
  /** The server has too many unanswered requests. The new one goes to node:http to be refused. */
  'overload',
  /** The request's body does not fit in the memory that is set aside for request bodies. */
  'memory',
  /** A refusal is likely, and node:http can send it without waiting for the rest of the body. */
  'refused',
  /** The client stalls in the middle of a request, or sends its headers in too many small chunks. */
  'slow',
  'half-closed',
  'closing',
] as const;

export const FALLBACK_REASONS = [...FOREIGN_REASONS, ...OWN_REASONS] as const;
export type FallbackReason = ForeignReason | (typeof OWN_REASONS)[number];
