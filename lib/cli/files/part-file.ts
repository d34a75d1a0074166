import { stat } from 'node:fs/promises';
import { constants } from 'node:os';
import { basename, dirname, join } from 'node:path';
import type { CommandContext } from '../command-context.ts';

/**
 * A temporary `FILE.PID.part` file counts as abandoned if both of these hold:
 * - No process has that pid.
 * - The file has not been written for this long.
 *
 * The pid check alone is not enough, because the writer may run on another machine or in another container.
 */
const UNTOUCHED_MS = 60_000;

/**
 * Returns the temporary path `FILE.PID.part`, where a command writes its output until `file` is complete.
 *
 * It also takes care of cleanup:
 * - It arranges for SIGINT and SIGTERM to remove the temporary file.
 * - It removes older temporary files that killed processes left behind.
 */
export async function beginPartFile(context: CommandContext, file: string): Promise<string> {
  const { disk } = context.environment;
  // Remove the temporary files that killed processes left behind. Ignore errors, because the user may lack
  // the permission to list the directory or to remove other users' files.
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
    // Only ESRCH means that there is no such process. EPERM means that it exists, but belongs to another
    // user.
    return (error as NodeJS.ErrnoException).code !== 'ESRCH';
  }
}

/** Makes SIGINT and SIGTERM remove the partial file at `path`, and then exit with the signal's usual code. */
function removeOnSignal({ environment, exitNow, takeSignals }: CommandContext, path: string): void {
  const { stop, stopNow } = takeSignals();
  const end = (signal: NodeJS.Signals): never => exitNow(128 + constants.signals[signal]);
  void stop.then(async (signal) => {
    await environment.disk.remove(path).catch(() => {});
    end(signal);
  });
  // Removing the file can hang on a bad disk, so a second SIGINT or SIGTERM exits at once.
  void stopNow.then(end);
}
