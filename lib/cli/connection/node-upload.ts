/** The side of `shiplog import` that faces the cluster. It is the same for files and for Redis. */
import { isShiplogError } from '../../base/errors.ts';
import { type ImportAccount, ImportUpload } from '../../client/admin/import-upload.ts';
import { randomId } from '../../env/random.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import type { BoundStatus } from '../../protocol/eviction-bound.ts';
import type { CommandContext } from '../command-context.ts';
import { clientOf, connectionOf } from './node-client.ts';
import { exitCodeOf } from '../exit-codes.ts';
import type { ClientFiles } from '../../env/observe/command-line.ts';
import { undoHint } from '../undo/undo-hint.ts';
import { BoundedImports } from '../../tools/import/bounded-imports.ts';
import { ImportedKeys } from '../../tools/import/imported-keys.ts';

export interface UploadOptions extends ClientFiles {
  readonly url?: string;
  readonly ack?: AckLevel;
  readonly skip: number;
  /** If true, the skipped lines are not among the uploaded ones. */
  readonly sort?: boolean;
  /** The position before the first attempt of a resumed import. */
  readonly undoTo?: string | undefined;
  readonly json?: boolean;
}

export interface UploadSource {
  /** All lines of the input, also the skipped ones, which an earlier attempt may have imported. */
  readonly lines: AsyncIterable<Uint8Array>;
  /** Turns `lines` into those that the node gets. */
  readonly arrange?: (lines: AsyncIterable<Uint8Array>) => AsyncIterable<Uint8Array>;
  /** The prefix of all keys that an earlier attempt can have imported, if `lines` may lack some of them. */
  readonly earlierPrefix?: string;
}

export interface NodeUpload {
  readonly upload: ImportUpload;
  /** After a finished upload, warns of bounds that it exceeds, and prints the command that takes it back. */
  readonly showRemarks: () => void;
  /** Returns the position before the import's first write, or undefined if no attempt has written anything. */
  readonly undoTo: () => string | undefined;
}

/** Prepares the upload of `lines`. From now on, a signal aborts the upload, and a second one ends the process. */
export function createUpload(
  context: CommandContext,
  options: UploadOptions,
  { lines, arrange = (same) => same, earlierPrefix }: UploadSource,
): NodeUpload {
  const { url, ack, json } = options;
  const skip = options.sort === true ? 0 : options.skip;
  const { random } = context.environment;
  const leave = new AbortController();
  const { stop, stopNow } = context.takeSignals();
  void stop.then((signal) => leave.abort(new Error(`ended by ${signal}`)));
  void stopNow.then(() => context.exitNow('outcomeUnknown'));
  // The node knows only the keys of this attempt.
  const imported =
    options.undoTo === undefined || json === true ? undefined : new ImportedKeys(earlierPrefix);
  const bounded = new BoundedImports();
  const arranged = arrange(imported?.noting(lines) ?? lines);
  const upload = new ImportUpload({
    ...connectionOf(context, url),
    id: randomId(random),
    skip,
    ...(ack !== undefined && { ack }),
    lines: bounded.measuring(arranged, () => boundsOf(context, url)),
    leave: leave.signal,
  });
  const undoTo = (): string | undefined => {
    const { lines: doneCount, isExact, uncertainThroughLine } = upload.account;
    const mayHaveWritten = doneCount > skip || !isExact || uncertainThroughLine !== undefined;
    return options.undoTo ?? (mayHaveWritten ? upload.positionBefore : undefined);
  };
  const showRemarks = (): void => {
    for (const warning of bounded.warnings) context.terminal.warn(warning);
    const { undo, position: until } = upload.account;
    const to = options.undoTo ?? undo?.to ?? undoTo();
    if (json === true || to === undefined || until === null || until === to) return;
    const isResumed = imported !== undefined;
    // Nobody has watched the time between the attempts, so a resumed import never suggests all keys.
    const prefix = isResumed ? imported.prefix || undefined : undo?.prefix;
    const keys = prefix === undefined ? undefined : { prefix };
    const part = isResumed || options.skip === 0 ? 'it' : 'this part';
    context.terminal.note(`To take ${part} back: ${undoHint({ keys, to, until }, options)}`);
    if (keys === undefined) {
      context.terminal.note(
        'Other clients may have written among the imported keys. Choose each PREFIX yourself, and check the preview.',
      );
    } else if (isResumed) {
      context.terminal.note('That also reverts what other clients wrote to those keys between the attempts.');
    }
  };
  return { upload, showRemarks, undoTo };
}

/** The bounds only serve a warning. If the node can't be asked, the upload itself reports why. */
async function boundsOf(context: CommandContext, url: string | undefined): Promise<readonly BoundStatus[]> {
  const status = await clientOf(context, url)
    .status()
    .catch(() => undefined);
  return status?.bounds ?? [];
}

/**
 * Returns the exit code of a failed import. The code is `outcomeUnknown` if the command could not find out
 * how many lines the node stored.
 */
export function exitOf(
  error: Error,
  { isExact, uncertainThroughLine }: ImportAccount,
): number | 'outcomeUnknown' | 'retryLater' {
  if (!isExact || uncertainThroughLine !== undefined) return 'outcomeUnknown';
  // A failure to read the input file arrives wrapped in another error. Use the inner error's exit code.
  if (isShiplogError(error.cause)) return exitCodeOf(error.cause);
  return isShiplogError(error) && error.code !== 'peer-protocol' ? exitCodeOf(error) : 'retryLater';
}
