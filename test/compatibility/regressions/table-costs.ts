/** Measures two costs of a node's table that no single call of a workload shows. */
import { setTimeout } from 'node:timers/promises';
import { expect } from 'chai';
import { SCAN_SPAN_MS } from '../../../lib/storage/table/expiry/expiry-schedule.ts';
import { type NodeProcess, TestCluster, eventually } from '../../support/cluster.ts';

export interface TableCosts {
  /** The node's processor time for a listing of folders, while many other keys are about to expire. */
  readonly listingMs: number;
  /** The size of a snapshot after large values were overwritten with small ones. */
  readonly snapshotBytes: number;
}

const FOLDER_COUNT = 1_000;
const SESSION_COUNT = 40_000;
const JOB_COUNT = 20_000;
const LISTING_ROUNDS = 4;
/** The sessions must outlive the listings. */
const LIFETIME_MS_MIN = 60_000;

export async function measureTable(program: string): Promise<TableCosts> {
  await using resources = new AsyncDisposableStack();
  const cluster = resources.adopt(await TestCluster.create(), (created) => created.dispose());
  const node = await cluster.start('primary', {}, program);
  const snapshotBytes = await measureSnapshot(node);
  return { snapshotBytes, listingMs: await measureListing(node) };
}

async function measureSnapshot(node: NodeProcess): Promise<number> {
  for (const value of ['j'.repeat(1_900), 'done']) {
    await load(node, JOB_COUNT, (id) => ({ key: `job/${id}`, value }));
  }
  const response = await fetch(`${node.url}/snapshot`);
  expect(response.status).to.equal(200);
  return (await response.arrayBuffer()).byteLength;
}

async function measureListing(node: NodeProcess): Promise<number> {
  // A small table would keep the older index of expiry times.
  await load(node, 2_000, (id) => ({ key: `page/${id}`, value: 'p'.repeat(10_000), ttl: '30d' }));
  await load(node, FOLDER_COUNT, (id) => ({ key: `user/${id}/name`, value: 'x' }));
  // The sessions expire at the end of the current span, so the index of release 1.2 does not show that they are alive.
  const leftMs = (): number => SCAN_SPAN_MS - (Date.now() % SCAN_SPAN_MS);
  if (leftMs() < 2 * LIFETIME_MS_MIN) await setTimeout(leftMs() + 1);
  const ttl = `${leftMs() - LIFETIME_MS_MIN}ms`;
  await load(node, SESSION_COUNT, (id) => ({ key: `session/${id}`, value: 'x', ttl }));
  const costsMs = [];
  for (let round = 0; round < LISTING_ROUNDS; round += 1) {
    const beforeMs = await processorMs(node);
    const { body } = await node.request('GET', '/keys?prefix=user/&delimiter=/');
    expect(body.trimEnd().split('\n')).to.have.length(FOLDER_COUNT);
    costsMs.push((await processorMs(node)) - beforeMs);
  }
  return Math.round(Math.min(...costsMs));
}

/** Imports the lines, and waits until SQLite has them. */
async function load(node: NodeProcess, count: number, lineOf: (id: number) => object): Promise<void> {
  const body = Array.from({ length: count }, (_, id) => `${JSON.stringify(lineOf(id))}\n`).join('');
  const headers = { 'content-type': 'application/x-ndjson' };
  expect(await (await fetch(`${node.url}/import`, { method: 'POST', body, headers })).text()).to.include(
    '"done"',
  );
  await eventually(async () => {
    const { positions } = await node.status();
    return positions.applied === positions.visible;
  });
}

async function processorMs(node: NodeProcess): Promise<number> {
  const { body } = await node.request('GET', '/metrics');
  return 1_000 * Number(/^shiplog_process_cpu_seconds_total (.+)$/m.exec(body)![1]);
}
