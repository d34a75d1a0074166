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
/**
 * The property that attaches a `WriteRecorder` to a request's options. The options are passed on to the
 * client library, which would warn of an unknown option if the property were a string instead of a symbol.
 */
export const RECORDER = Symbol('recorder');

export class WriteRecorder {
  /**
   * Maps each key that the client has written to the key's versions before and after the write. A version is
   * undefined if the gateway does not know it. The keys are in their stored form, with the database's prefix.
   */
  readonly writes = new Map<string, RecordedWrite>();
  /**
   * Set when the gateway starts to run the client's transaction with this recorder. While it is false,
   * nothing is recorded, so an empty `writes` does not prove that the client has written nothing.
   */
  isAttached = false;

  /**
   * Call this after a client's write has committed. Records each written key's version before and after the
   * write, so that CLIENT TRACKING NOLOOP can recognize the write as the client's own. `results[i]` is the
   * primary's result for `operations[i]`.
   */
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
