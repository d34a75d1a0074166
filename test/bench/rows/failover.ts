/** The pause that a program sees when the primary of a deployed pair goes away. */
import { readFileSync } from 'node:fs';
import { connect } from '../../../lib/client/index.ts';
import { startShiplogPair } from '../deployed/pairs.ts';
import { table, withRange } from '../markdown.ts';
import { eachRound } from '../rounds.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';

const FAULTS = { 'stopped cleanly': 'SIGTERM', killed: 'SIGKILL', frozen: 'SIGSTOP' } as const;
const CALLS_BEFORE = 100;
const CALLS_AFTER = 100;

export const failover: Row = { name: 'failover', heading: 'Failover', run };

async function run(rig: Rig): Promise<RowReport> {
  const rows = [];
  for (const [fault, signal] of Object.entries(FAULTS)) {
    const pausesS = await eachRound({ ...rig.options, warmUp: false }, () => longestCallS(rig, signal));
    rows.push([fault, `${withRange(pausesS)} s`]);
  }
  return {
    lines: [
      "A program keeps incrementing a counter through [Shiplog's client](../use/client.md), while the primary goes down and the replica takes over.",
      'The table shows how long the slowest request took. The program saw no error and no wrong count.',
      '',
      'The arbiter is a local directory in this benchmark.',
      'With a remote arbiter, a failover takes longer by a few round trips to that arbiter.',
      '',
      ...table(['the primary is', 'slowest request'], rows),
    ],
  };
}

async function longestCallS(rig: Rig, signal: NodeJS.Signals): Promise<number> {
  const { target, replicaUrl, pids } = await startShiplogPair(rig, 'http');
  const db = connect([target.url, replicaUrl], { token: readFileSync(target.tokenFile!, 'utf8') });
  let longestMs = 0;
  for (let count = 1, countAfter = 0; countAfter < CALLS_AFTER; count += 1) {
    if (count === CALLS_BEFORE) process.kill(pids[0]!, signal);
    const startMs = performance.now();
    const value = await db.incr('counter');
    if (Number(value) !== count) throw new Error(`the counter is ${value}, expected ${count}`);
    if (count >= CALLS_BEFORE) longestMs = Math.max(longestMs, performance.now() - startMs);
    if ((await fetch(`${replicaUrl}/primary`, { method: 'HEAD' })).ok) countAfter += 1;
  }
  if (signal === 'SIGSTOP') process.kill(pids[0]!, 'SIGKILL');
  await rig.stopAll();
  return longestMs / 1_000;
}
