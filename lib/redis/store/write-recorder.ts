/** Records which versions of keys a client's commands have replaced, and which they have stored. NOLOOP needs both. */
import type { BatchWritten } from '../../client/index.ts';
import type { Version } from '../near-cache/copies.ts';

export interface RecordedWrite {
  /** The version that the write has changed, or `ANY_VERSION` if it has replaced or deleted whatever was there. */
  readonly before: Version | undefined;
  readonly after: Version | undefined;
}

type GuardedOperation = Partial<Record<'set' | 'touch' | 'del' | 'ifMatch', string | undefined>> & {
  readonly ifAbsent?: boolean | undefined;
};

export const ANY_VERSION = '*';
/** A recorder travels in the options of a job's calls. The client would warn of an unknown option with a name. */
export const RECORDER = Symbol('recorder');

export class WriteRecorder {
  /** The writes by their stored keys. An unknown version is undefined. */
  readonly writes = new Map<string, RecordedWrite>();
  /** This stays false if the commands take a path that records nothing, such as another client's batch. */
  isAttached = false;

  /** Takes note of a batch that the gateway has evaluated, and the primary has applied. */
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
