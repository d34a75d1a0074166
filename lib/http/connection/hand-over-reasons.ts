/** The reasons why the fast path hands a connection over to node:http. Metrics count each of them. */
import { FOREIGN_REASONS, type ForeignReason } from '../request/request-reader.ts';

const OWN_REASONS = [
  /** Too many requests are waiting. The listener sends the refusal through node:http. */
  'overload',
  /** The memory budget for request bodies is exhausted. */
  'memory',
  /**
   * The body has not fully arrived, and the request may be refused. node:http can send a refusal without
   * waiting for the body.
   */
  'refused',
  /** The request arrives slowly or in many chunks. */
  'slow',
  'half-closed',
  'closing',
] as const;

export const HAND_OVER_REASONS = [...FOREIGN_REASONS, ...OWN_REASONS] as const;
export type HandOverReason = ForeignReason | (typeof OWN_REASONS)[number];
