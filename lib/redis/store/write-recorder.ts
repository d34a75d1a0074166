/**
 * Records the version of each key before and after a client's writes. CLIENT TRACKING with NOLOOP uses them
 * to recognize the client's own writes.
 */
import type { BatchWritten } from '../../client/index.ts';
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
/**
 * The key of the recorder in request options. It is a symbol, because the client library warns of unknown
 * names.
 */
export const RECORDER = Symbol('recorder');

export class WriteRecorder {
  /** The writes by their stored keys. An unknown version is undefined. */
  readonly writes = new Map<string, RecordedWrite>();
  /**
   * Set when the gateway starts to run the client's commands with this recorder. If it stays false, an empty
   * `writes` does not prove that the client wrote nothing.
   */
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
