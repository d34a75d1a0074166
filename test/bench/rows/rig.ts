/** Gives a row its processes and directories, and removes them when the row ends. */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as wait } from 'node:timers/promises';
import { freePort } from '../../support/free-port.ts';
import { LAUNCHER } from '../../support/program.ts';
import { BenchProcess, SERVER_CORE } from '../bench-process.ts';
import { PEER_READY, type StoreName, peerCommand } from '../peer.ts';
import { eachRound } from '../rounds.ts';
import type { RowsOptions } from './row.ts';

export interface NodeOptions {
  readonly dataDirectory: string;
  /** Default: that of servers. Null = any. */
  readonly core?: number | null;
  readonly flags?: readonly string[];
}

export interface RunningNode {
  readonly process: BenchProcess;
  readonly url: string;
}

const READY_MS_MAX = 60_000;
const POLL_MS = 20;

export class Rig {
  readonly options: RowsOptions;
  readonly directory: string;
  readonly #running = new Set<BenchProcess>();

  constructor(options: RowsOptions) {
    this.options = options;
    this.directory = mkdtempSync(join(options.directory, 'rows-'));
  }

  /** A name for a directory or file that does not exist yet. */
  newPath(name: string): string {
    return join(mkdtempSync(join(this.directory, 'row-')), name);
  }

  remove(path: string): void {
    rmSync(path, { recursive: true, force: true });
  }

  start(command: readonly string[], core: number | undefined, input?: 'pipe'): BenchProcess {
    const child = new BenchProcess(command, core, input);
    this.#running.add(child);
    return child;
  }

  /** Starts a node with the default configuration, and resolves when it is ready. */
  async serve({ dataDirectory, core = SERVER_CORE, flags = [] }: NodeOptions): Promise<RunningNode> {
    const command = [LAUNCHER, 'serve', '--data-dir', dataDirectory, '--port', String(await freePort())];
    const process = this.start([...command, ...flags], core ?? undefined);
    const url = await process.readyUrl();
    await untilReady(url, POLL_MS);
    return { process, url };
  }

  /** Starts an empty node or an empty peer, on the servers' core. */
  async serveStore(store: StoreName): Promise<RunningNode> {
    if (store === 'shiplog') return this.serve({ dataDirectory: this.newPath(store) });
    const port = await freePort();
    const process = this.start(peerCommand(this.newPath(store), port), SERVER_CORE);
    await process.said(PEER_READY);
    return { process, url: `http://127.0.0.1:${port}` };
  }

  async stop({ process }: { readonly process: BenchProcess }): Promise<void> {
    await process.stop();
    this.#running.delete(process);
  }

  async kill({ process }: { readonly process: BenchProcess }): Promise<void> {
    await process.kill();
    this.#running.delete(process);
  }

  rounds<Result>(
    round: (count: number, onStep: (step: string) => void) => Promise<Result>,
  ): Promise<readonly Result[]> {
    return eachRound(this.options, round);
  }

  /** Ends what a row has left running. */
  async stopAll(): Promise<void> {
    const running = [...this.#running];
    this.#running.clear();
    await Promise.all(running.map((each) => each.stop()));
  }

  async close(): Promise<void> {
    await this.stopAll();
    this.remove(this.directory);
  }
}

/**
 * Resolves when `/readyz` is 200. While nobody listens, it is not.
 * @throws Error after a minute.
 */
export async function untilReady(url: string, pollMs: number): Promise<void> {
  await until(
    async () =>
      (await fetch(`${url}/readyz`).then(
        async (response) => (await response.text(), response.status),
        () => 0,
      )) === 200,
    pollMs,
    `${url}/readyz is not 200`,
  );
}

/** @throws Error after `timeoutMs`, with `otherwise`. */
export async function until(
  isTrue: () => Promise<boolean>,
  pollMs: number,
  otherwise: string,
  timeoutMs = READY_MS_MAX,
): Promise<void> {
  const endMs = performance.now() + timeoutMs;
  while (!(await isTrue())) {
    if (performance.now() > endMs) throw new Error(`${otherwise} after ${timeoutMs / 1_000} s`);
    await wait(pollMs);
  }
}
