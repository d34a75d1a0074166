/**
 * Leads a worker thread through the steps of snapshot-export.ts:
 *
 *   copy the pages ──▶ offer a draft, scan, hash  ──▶ append the trailer
 *        │ small, or largely empty   │ not accepted         ▲
 *        └───────────────────────────┴──▶ vacuum and check ─┘
 */
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { assert } from '../../../base/errors.ts';
import { EpochHistory } from '../../../protocol/epoch-history.ts';
import { SnapshotDraft } from '../../snapshot/snapshot-draft.ts';
import type { SnapshotFile } from '../../table/store.ts';
import type { KnownStates } from '../check/known-states.ts';
import type { ExportResult } from '../store-calls.ts';
import { type StoreThread, errorOf } from '../store-thread.ts';
import { RealClock } from '../../../env/time/real-clock.ts';
import { EarlyFlush } from '../write/early-flush.ts';

/** Stands in for the epoch of a new database, in which none has begun yet. */
const NO_EPOCH = { number: 0, id: '0'.repeat(32) } as const;

export interface SnapshotRunOptions {
  readonly thread: StoreThread;
  readonly path: string;
  readonly knownStates: KnownStates;
  readonly onDraft: ((draft: SnapshotDraft) => void) | undefined;
  /** Appends the trailer, and resolves to the file's SHA-256. */
  readonly digest: () => Promise<string>;
}

export class SnapshotRun {
  readonly #options: SnapshotRunOptions;
  #draft: SnapshotDraft | undefined;

  constructor(options: SnapshotRunOptions) {
    this.#options = options;
  }

  /** Resolves once the file has passed all checks. On failure the file is removed. */
  async run(): Promise<SnapshotFile> {
    const { path, digest } = this.#options;
    assert(!existsSync(path), `${path} exists already`);
    try {
      const copy = await flushingCopy(path, this.#copyAndCheck());
      const sha256 = digest();
      // The caller may never await the hash, so avoid an unhandled rejection.
      sha256.catch(() => {});
      return this.#draft?.accept(sha256) ?? { ...describe(path, copy), sha256 };
    } catch (error) {
      this.#draft?.withdraw();
      await removeCopy(path);
      throw error;
    }
  }

  async #copyAndCheck(): Promise<ExportResult> {
    const { thread, path, knownStates, onDraft } = this.#options;
    // A client acts on a draft's position and cluster id at once, so they are checked first.
    const copy = await knownStates.check(() => thread.call('copyPages', { path }));
    if (copy !== undefined) {
      const draft = new SnapshotDraft(describe(path, copy));
      this.#draft = draft;
      onDraft?.(draft);
      if (await thread.call('scanCopy', { path }, (finalBytes) => draft.advance(finalBytes))) return copy;
      draft.withdraw();
      this.#draft = undefined;
    }
    return await knownStates.check(() => thread.call('vacuumCopy', { path }));
  }
}

export async function removeCopy(path: string): Promise<void> {
  for (const suffix of ['', '-journal']) await rm(path + suffix, { force: true });
}

function describe(path: string, { epochs, ...copy }: ExportResult): Omit<SnapshotFile, 'sha256'> {
  const { number, id } = new EpochHistory(epochs).epochAt(copy.lsn) ?? NO_EPOCH;
  return { ...copy, path, epoch: { number, id } };
}

/**
 * Awaits `copying`, and meanwhile syncs the file that it writes. The copy need not be durable, but the kernel would
 * otherwise write all of it in one burst, and the log's syncs would wait behind that.
 * @throws ShiplogError `store-failed` if a sync fails. The file may then lack pages.
 */
async function flushingCopy<Result>(path: string, copying: Promise<Result>): Promise<Result> {
  const flush = new EarlyFlush(path, new RealClock());
  try {
    return await flush.during(copying);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    if (code !== 'EIO') throw error;
    throw errorOf(code, `can't sync ${path}: ${message}`, error);
  } finally {
    // This drops SQLite's locks on the copy, which no other process uses.
    await flush.close();
  }
}
