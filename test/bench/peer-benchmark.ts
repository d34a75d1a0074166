/** A load by the peer's own benchmark program, which can send any command. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { PEER } from './peer.ts';

/** The program replaces each occurrence with a random number of the same length, padded with zeros. */
export const RANDOM_NUMBER = '__rand_int__';

export interface CommandLoad {
  readonly url: string;
  readonly command: readonly string[];
  readonly connections: number;
  readonly requests: number;
  /** Each `RANDOM_NUMBER` is below this number. */
  readonly keys?: number;
}

export interface CommandFigures {
  readonly rate: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
}

/** @throws Error if the server answers with an error. */
export async function benchmarkCommand(load: CommandLoad): Promise<CommandFigures> {
  const { url, command, connections, requests, keys = 1 } = load;
  const { stdout } = await promisify(execFile)(PEER.program.replace('server', 'benchmark'), [
    ...['-p', new URL(url).port, '-c', `${connections}`],
    ...['-n', `${Math.ceil(requests)}`, '-r', `${keys}`, '--csv'],
    ...command,
  ]);
  const lines = stdout.trim().split('\n').slice(-2);
  const [titles, cells] = lines.map((line) => line.slice(1, -1).split('","'));
  const figure = (title: string): number => Number(cells![titles!.indexOf(title)]);
  return { rate: figure('rps'), p50Ms: figure('p50_latency_ms'), p99Ms: figure('p99_latency_ms') };
}
