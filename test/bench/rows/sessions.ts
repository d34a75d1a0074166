/** A session store's load, beside the peer: new random keys without a pause, into a table that keeps growing. */
import { MIB } from '../../../lib/base/limits.ts';
import { table, whole } from '../markdown.ts';
import { PEER, STORES, storeLabel } from '../peer.ts';
import { diskBytesWritten, memoryOf } from '../process-figures.ts';
import { pauseAfterWrites } from '../rounds.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';
import { SESSION_VALUE } from './session-keys.ts';
import { DAY_S, LOAD_HEADING, loadCells, writeSessions } from './sustained-load.ts';

export const sessions: Row = { name: 'sessions', heading: 'Sessions', run };

async function run(rig: Rig): Promise<RowReport> {
  const { durationS, connections } = rig.options;
  const rows = [];
  let writesMax = Number.MAX_SAFE_INTEGER;
  for (const store of STORES) {
    const server = await rig.serveStore(store);
    const { pid } = server.process;
    const bytesBefore = diskBytesWritten(pid);
    const figures = await writeSessions(rig, { url: server.url, store, durationS, ttlS: DAY_S, writesMax });
    await pauseAfterWrites(durationS);
    rows.push([
      storeLabel(store),
      ...loadCells(figures),
      whole((diskBytesWritten(pid) - bytesBefore) / figures.written),
      `${whole(memoryOf(pid).residentBytesPeak / MIB)} MiB`,
    ]);
    await rig.stop(server);
    // The peer keeps all keys in memory, so it gets no more of them than Shiplog took.
    writesMax = figures.written;
  }
  return {
    lines: [
      `For ${durationS} s, ${connections} connections write new random keys to a single Shiplog node, as a session store would.`,
      `Each write has a value of ${SESSION_VALUE.length} bytes, a TTL, and an idempotency key, which lets the node recognize a retry.`,
      `${PEER.name} receives the same number of writes, each as a \`SET\` with \`EX\`.`,
      '',
      ...table(['', ...LOAD_HEADING, 'disk bytes per write', 'peak memory'], rows),
    ],
  };
}
