/**
 * Records the version of each key before and after a client's writes. CLIENT TRACKING with NOLOOP uses them
 * to recognize the client's own writes.
 */
import type { BatchWritten } from '../../../client/index.ts';
import type { Version } from '../near-cache/copies.ts';

export interface RecordedWrite {
  /** The key's version before the write, or `ANY_VERSION` if the write was unconditional. */
  readonly before: Version | undefined;
  readonly after: Version | undefined;
}

type GuardedOperation = Partial<Record<'set' | 'touch' | 'del' | 'ifMatch', string | undefined>> & {
  readonly ifAbsent?: boolean | undefined;
};

export const ANY_VERSION = '*';
/** Attaches a recorder to a request's options. The client library would warn of an unknown string key. */
export const RECORDER = Symbol('recorder');

export class WriteRecorder {
  /** By stored key. An unknown version is undefined. */
  readonly writes = new Map<string, RecordedWrite>();
  /** True once a transaction runs with this recorder. Until then, an empty `writes` proves nothing. */
  isAttached = false;

  /** Records a committed batch. */
  record(operations: readonly GuardedOperation[], { results }: BatchWritten): void {
    for (const [index, { set, touch, del, ifAbsent, ifMatch = ANY_VERSION }] of operations.entries()) {
      const key = set ?? touch ?? del;
      const result = results[index];
      if (key === undefined || result?.outcome !== 'written') continue;
      const keepsUnknownValue = touch !== undefined && ifMatch === ANY_VERSION;
      const before = ifAbsent === true ? null : ifMatch;
      this.writes.set(key, {
        before: keepsUnknownValue ? undefined : before,
        after: del === undefined ? (result.position ?? undefined) : null,
      });
    }
  }
}
