/**
 * Tells evictions from expiries, which look alike in the log. An undo brings no evicted key back, because such
 * keys would push the fresh ones out.
 */
import type { LoggedWrite } from '../past/logged-writes.ts';

export interface EvictionTrace {
  /** The deadline that the key's last traced write has left, or null if there is none. */
  lastDeadlineMs: number | null;
  /** True if the last traced write is an expiry before its time. */
  isEvicted: boolean;
}

/**
 * Notes a key's next write. A true expiry also counts as an eviction if it is the first traced write. That does
 * no harm, because the key's old deadline has passed then, and so it stays gone anyway.
 */
export function traceEviction(trace: EvictionTrace, { isExpiry, expiresAtMs, wallMs }: LoggedWrite): void {
  trace.isEvicted = isExpiry && (trace.lastDeadlineMs ?? Infinity) > wallMs;
  trace.lastDeadlineMs = expiresAtMs;
}
