import { stat } from 'node:fs/promises';
import { constants } from 'node:os';
import { basename, dirname, join } from 'node:path';
import type { CommandContext } from '../command-context.ts';

/**
 * A part file counts as abandoned only after this long without a write. Its process may run on another
 * machine or in another container, so a missing pid is not enough.
 */
const UNTOUCHED_MS = 60_000;

/**
 * Returns the temporary path `FILE.PID.part`, to which a command writes until `file` is complete. A stop
 * signal removes the part file. This function also removes the part files of killed processes.
 */
export async function beginPartFile(context: CommandContext, file: string): Promise<string> {
  const { disk } = context.environment;
  // Ignore errors: a user may be allowed to write here, but not to list the directory or remove others'
  // files.
  for (const path of await abandonedPartsOf(context, file).catch(() => [])) {
    await disk.remove(path).catch(() => {});
  }
  const path = `${file}.${context.pid}.part`;
  removeOnSignal(context, path);
  return path;
}

async function abandonedPartsOf(
  { environment: { disk, clock } }: CommandContext,
  file: string,
): Promise<readonly string[]> {
  const abandoned: string[] = [];
  for (const name of await disk.list(dirname(file))) {
    const [, pid] =
      (name.startsWith(`${basename(file)}.`) && /^\.(\d+)\.part$/.exec(name.slice(basename(file).length))) ||
      [];
    if (pid === undefined || isAlive(Number(pid))) continue;
    const path = join(dirname(file), name);
    if ((await stat(path)).mtimeMs < clock.wallMs() - UNTOUCHED_MS) abandoned.push(path);
  }
  return abandoned;
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0);
  } catch (error) {
    // Any error but ESRCH means that the process exists and belongs to another user.
    return (error as NodeJS.ErrnoException).code !== 'ESRCH';
  }
}

/** Makes a stop signal remove the partial file at `path`, and then exit with the signal's usual code. */
function removeOnSignal({ environment, exitNow, takeSignals }: CommandContext, path: string): void {
  const { stop, stopNow } = takeSignals();
  const end = (signal: NodeJS.Signals): never => exitNow(128 + constants.signals[signal]);
  void stop.then(async (signal) => {
    await environment.disk.remove(path).catch(() => {});
    end(signal);
  });
  // A second signal exits without waiting for the removal, because the disk may hang.
  void stopNow.then(end);
}
