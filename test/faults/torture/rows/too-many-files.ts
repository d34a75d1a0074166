import { readdirSync } from 'node:fs';
import { type Socket, connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

import { faultRow } from '../runner/fault-row.ts';
import { command } from '../rig/loop-disk.ts';
import type { NodeProcess } from '../../../support/node-process.ts';

/** So many descriptors are left when the connections come. */
const LEFT_MAX = 30;
const CONNECTIONS_MORE = 20;
const TAKEN_TIMEOUT_MS = 10_000;
const POLL_INTERVAL_MS = 5;
/** Enough for several segments and transactions. */
const ACKNOWLEDGED_MEANWHILE = 1_000;
const ACKNOWLEDGED_TIMEOUT_MS = 30_000;

export const tooManyFiles = faultRow({
  name: 'too-many-files',
  summary:
    'connections take all file descriptors of the primary, which has to go on; ' +
    'in every other round it is killed then',
  requirements: ['prlimit'],
  rounds: { full: 50, release: 6, short: 0 },
  fault: ({ random }) => {
    let connections = 0;
    return {
      writersGoOn: false,
      strike: async ({ primary }, round, load) => {
        const usual = await command('prlimit', [
          '--pid',
          String(primary.pid),
          '--nofile',
          '--raw',
          '--noheadings',
          '--output',
          'SOFT',
        ]);
        const limit = Math.max(...descriptorsOf(primary)) + 1 + random.below(LEFT_MAX);
        await limitDescriptors(primary, limit);
        const sockets = connectOften(primary, limit - descriptorsOf(primary).length + CONNECTIONS_MORE);
        try {
          await allTaken(primary, limit);
          connections += sockets.length;
          await load.acknowledged(load.counts.ok + ACKNOWLEDGED_MEANWHILE, ACKNOWLEDGED_TIMEOUT_MS);
          if (round % 2 === 0) await primary.kill();
          else await limitDescriptors(primary, Number(usual));
        } finally {
          for (const socket of sockets) socket.destroy();
        }
        return 'primary';
      },
      repair: async (cluster) => {
        if (!cluster.primary.isRunning) await cluster.spawnPrimary().ready();
      },
      notes: () => [`${connections} connections wanted the last descriptors`],
    };
  },
});

function descriptorsOf({ pid }: NodeProcess): readonly number[] {
  return readdirSync(`/proc/${pid}/fd`).map(Number);
}

async function limitDescriptors({ pid }: NodeProcess, count: number): Promise<void> {
  await command('prlimit', ['--pid', String(pid), `--nofile=${count}:`]);
}

/** They say nothing, and stay. */
function connectOften({ url }: NodeProcess, count: number): readonly Socket[] {
  const { hostname, port } = new URL(url);
  return Array.from({ length: count }, () =>
    connect(Number(port), hostname)
      .on('error', () => {})
      .resume(),
  );
}

/** @throws Error when some stay free. */
async function allTaken(node: NodeProcess, limit: number): Promise<void> {
  const deadlineMs = performance.now() + TAKEN_TIMEOUT_MS;
  while (descriptorsOf(node).length < limit) {
    if (performance.now() > deadlineMs) {
      throw new Error(
        `${descriptorsOf(node).length} of ${limit} descriptors are taken after ${TAKEN_TIMEOUT_MS} ms`,
      );
    }
    await sleep(POLL_INTERVAL_MS);
  }
}
