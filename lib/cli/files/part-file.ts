import { stat } from 'node:fs/promises';
import { constants } from 'node:os';
import { basename, dirname, join } from 'node:path';
import type { CommandContext } from '../command-context.ts';

/**
 * A process that does not live here may live on another machine, or in another container, and write to the
 * same disk.
 */
const UNTOUCHED_MS = 60_000;

/**
 * `FILE.PID.part`: where a command makes `file` until it is whole. A signal leaves nothing of it. What
 * processes have left that were killed is removed now.
 */
export async function beginPartFile(context: CommandContext, file: string): Promise<string> {
  const { disk } = context.environment;
  // Whoever may not look into a directory, or remove what is another's, may still write there.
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
    // Else it is another user's.
    return (error as NodeJS.ErrnoException).code !== 'ESRCH';
  }
}

/** A signal ends the command as it would by itself, but leaves nothing at `path`, where half a file is. */
function removeOnSignal({ environment, exitNow, takeSignals }: CommandContext, path: string): void {
  const { stop, stopNow } = takeSignals();
  const end = (signal: NodeJS.Signals): never => exitNow(128 + constants.signals[signal]);
  void stop.then(async (signal) => {
    await environment.disk.remove(path).catch(() => {});
    end(signal);
  });
  // A disk may hang.
  void stopNow.then(end);
}
