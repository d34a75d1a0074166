/** The side of `shiplog import` that faces the cluster. It is the same for files and for Redis. */
import { isShiplogError } from '../../base/errors.ts';
import { type ImportAccount, ImportUpload } from '../../client/admin/import-upload.ts';
import { randomId } from '../../env/random.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import type { BoundStatus } from '../../protocol/eviction-bound.ts';
import type { CommandContext } from '../command-context.ts';
import { clientOf, connectionOf } from './node-client.ts';
import { exitCodeOf } from '../exit-codes.ts';
import type { ClientFiles } from '../../tools/command-line.ts';
import { undoCommand } from '../undo/undo-command.ts';
import { BoundedImports } from '../../tools/import/bounded-imports.ts';
import { ImportedKeys } from '../../tools/import/imported-keys.ts';

export interface UploadOptions extends ClientFiles {
  readonly url?: string;
  readonly ack?: AckLevel;
  readonly skip: number;
  /** If true, the skipped lines are not among the uploaded ones. */
  readonly sort?: boolean;
  readonly json?: boolean;
}

export interface NodeUpload {
  readonly upload: ImportUpload;
  /** After a finished upload, warns of bounds that it exceeds, and prints the command that takes it back. */
  readonly showRemarks: () => void;
}

/** Prepares the upload of `lines`. From now on, a signal aborts the upload, and a second one ends the process. */
export function createUpload(
  context: CommandContext,
  options: UploadOptions,
  lines: AsyncIterable<Uint8Array>,
): NodeUpload {
  const { url, ack, json } = options;
  const skip = options.sort === true ? 0 : options.skip;
  const { random } = context.environment;
  const leave = new AbortController();
  const { stop, stopNow } = context.takeSignals();
  void stop.then((signal) => leave.abort(new Error(`ended by ${signal}`)));
  void stopNow.then(() => context.exitNow('outcomeUnknown'));
  const imported = new ImportedKeys();
  const bounded = new BoundedImports();
  const measured = bounded.measuring(lines, () => boundsOf(context, url));
  const upload = new ImportUpload({
    ...connectionOf(context, url),
    id: randomId(random),
    skip,
    ...(ack !== undefined && { ack }),
    lines: json === true ? measured : imported.noting(measured),
    leave: leave.signal,
  });
  const showRemarks = (): void => {
    for (const warning of bounded.warnings) context.terminal.warn(warning);
    const { range: keys } = imported;
    const { positionBefore: to, account } = upload;
    if (keys === undefined || to === undefined || account.position === null || account.lines <= skip) return;
    const command = undoCommand({ keys, to, until: account.position }, options);
    context.terminal.note(`To take ${options.skip === 0 ? 'it' : 'this part'} back: ${command}`);
  };
  return { upload, showRemarks };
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
