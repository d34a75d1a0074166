/** Says what an evaluation does to a key, and what it relies on. The gateway and the primary each turn that into operations. */
import type { Bytes } from '../resp/reply.ts';
import type { Dependency, Rows } from '../view/view.ts';
import type { Evaluation } from './evaluate.ts';

export type Effect = { readonly dependency: Dependency | undefined } & (
  | { readonly kind: 'check' | 'del' }
  /** Without `ttlMs`, the key never expires. */
  | { readonly kind: 'touch'; readonly ttlMs: number | undefined }
  | { readonly kind: 'set'; readonly value: Bytes; readonly ttlMs: number | 'keep' | undefined }
);

/** A deadline becomes a lifetime, so that a key never gets less time than its client has asked for. */
export function effectOn(key: Bytes, { items, nowMs }: Rows, { reads, writes }: Evaluation): Effect {
  const dependency = reads.get(key);
  const item = writes.get(key);
  if (item === undefined) return { kind: writes.has(key) ? 'del' : 'check', dependency };
  const { value, deadlineMs, keepsValue } = item;
  const ttlMs = deadlineMs === undefined ? undefined : deadlineMs - nowMs;
  if (keepsValue) return { kind: 'touch', ttlMs, dependency };
  const keepsDeadline =
    dependency === 'row' && ttlMs !== undefined && deadlineMs === items.get(key)?.deadlineMs;
  return { kind: 'set', value, ttlMs: keepsDeadline ? 'keep' : ttlMs, dependency };
}
