/** Runs wrk, whose Lua script prints the result. */
import { BenchProcess, GENERATOR_CORE } from './bench-process.ts';

/** A load without any answer is repeated for longer, up to this many seconds. */
const LONGEST_LOAD_S = 25;
/** wrk ends with this code if SIGINT arrives before it has begun the load. */
const EXIT_INTERRUPTED = 130;

interface WrkCounts {
  readonly requests: number;
  readonly seconds: number;
  readonly errors: number;
}

/**
 * Runs wrk on one thread. A short load can be over before its first answer, if a slow start, the disk or a
 * handshake held it up. That load is repeated for five times as long.
 * @param args follow wrk's options for duration, threads and timeout.
 * @throws Error if the longest load gets no answer either.
 */
export async function runWrk<Figures extends WrkCounts = WrkCounts>(
  args: readonly string[],
  seconds: number,
): Promise<Figures> {
  const wrk = new BenchProcess([...wrkFor(seconds), '--threads=1', '--timeout=10s', ...args], GENERATOR_CORE);
  if ((await wrk.exitCode()) !== EXIT_INTERRUPTED) {
    const figures = await wrk.result<Figures>();
    if (figures.requests + figures.errors > 0) return figures;
  }
  if (seconds >= LONGEST_LOAD_S) throw new Error(`No answer in ${seconds} s: wrk ${args.join(' ')}`);
  return await runWrk(args, Math.min(5 * seconds, LONGEST_LOAD_S));
}

/** wrk takes whole seconds only. Where it is interrupted, it ends as if its time were over. */
function wrkFor(seconds: number): readonly string[] {
  if (Number.isInteger(seconds)) return ['wrk', `--duration=${seconds}s`];
  return [
    'timeout',
    '--preserve-status',
    '--signal=INT',
    String(seconds),
    'wrk',
    `--duration=${Math.ceil(seconds) + 1}s`,
  ];
}
