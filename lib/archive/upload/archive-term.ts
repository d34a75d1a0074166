import type { Epoch } from '../../protocol/epoch-history.ts';
import type { ArchiveOptions } from '../archive-options.ts';
import type { EncodedObject } from '../format/object-names.ts';
import type { ObjectChecker } from '../retention/object-checker.ts';
import type { ArchiveProgress } from './archive-progress.ts';
import type { ArchiveSource } from './archive-source.ts';

/** What the parts of an archiver share during one epoch. */
export interface ArchiveTerm {
  readonly archive: ArchiveOptions;
  readonly source: ArchiveSource;
  readonly epoch: Epoch;
  readonly progress: ArchiveProgress;
  readonly checker: ObjectChecker;
  /** Aborts when the archiver ends. */
  readonly signal: AbortSignal;
  /** Returns true once a stop or a handover waits for the last upload. */
  isFinishing(): boolean;
  /** Returns the LSN through which the log may go into the archive. It never falls. */
  uploadableLsn(): number;
  put(object: EncodedObject): Promise<void>;
  /** Stores the epoch's own object. It is small and never changes, so it also tests the store. */
  putEpoch(): Promise<void>;
}
