import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually } from '../support/cluster.ts';
import { BEFORE_CHECKSUMS, checkOut, isInHistory } from '../support/previous-version.ts';
import { LAUNCHER, PROMOTE } from '../support/program.ts';
import { skipNaming } from '../support/requires.ts';

const KEYS_PER_ROUND = 300;
const SHORT_TTL_MS_MAX = 4_000;
const HOUR_MS = 3_600_000;
/** The cluster's time may be a little ahead of the test's. */
const CLOCK_SLACK_MS = 500;

interface Change {
  readonly key?: string;
  readonly expires?: string;
  readonly deleted?: string;
}

describe('keys that expire in a pair', () => {
  let cluster: TestCluster;
  afterEach(() => cluster?.dispose());

  it('expire once and not early, through kills, a failover and the migration', async function () {
    if (!isInHistory(BEFORE_CHECKSUMS)) skipNaming(this, 'needs release 1.2.0, which a shallow clone lacks');
    cluster = await TestCluster.create();
    const old = checkOut(BEFORE_CHECKSUMS, join(cluster.directory, 'old'));
    const a = await cluster.start('a', { 'ack-default': 'step' }, old);
    const b = await cluster.start('b', { 'ack-default': 'step', follow: a.url }, old);
    const start = (await a.status()).positions.visible;
    const lastingKeys: string[] = [];
    let round = 0;

    /** Of three keys, one has its TTL extended, one has it shortened, and one keeps a short TTL. */
    async function writeRound(primary: NodeProcess): Promise<void> {
      round += 1;
      const keys = Array.from({ length: KEYS_PER_ROUND }, (_, index) => `${round}/${index}`);
      for (const lastingKind of [1, 0]) {
        const lines = keys.map((key, index) => {
          const ttlMs = index % 3 === lastingKind ? HOUR_MS : 1 + ((index * 7_919) % SHORT_TTL_MS_MAX);
          return `${JSON.stringify({ key, value: 'v', ttl: `${ttlMs}ms` })}\n`;
        });
        const headers = { 'content-type': 'application/x-ndjson' };
        const { body } = await primary.request('POST', '/import?ack=local', {
          headers,
          body: lines.join(''),
        });
        expect(body).to.include('"done"');
      }
      lastingKeys.push(...keys.filter((_, index) => index % 3 === 0));
    }

    /** Replays all changes so far. Returns the keys that are left. */
    async function replay(node: NodeProcess): Promise<string[]> {
      const { status, body } = await node.request('GET', `/watch?after=${start}&values=false&wait=100ms`);
      expect(status, body).to.equal(200);
      const deadlines = new Map<string, number>();
      for (const line of body.trimEnd().split('\n')) {
        const { key, expires, deleted } = JSON.parse(line) as Change;
        if (key === undefined) continue;
        if (deleted === undefined) {
          deadlines.set(key, Date.parse(expires!));
          continue;
        }
        expect(deleted).to.equal('expired');
        expect(deadlines.has(key), `${key} expires only once`).to.equal(true);
        expect(deadlines.get(key), `the deadline of ${key}`).to.be.below(Date.now() + CLOCK_SLACK_MS);
        deadlines.delete(key);
      }
      return [...deadlines.keys()];
    }

    async function killAndUpgrade(node: NodeProcess): Promise<void> {
      await node.kill();
      node.program = LAUNCHER;
      await node.restart();
    }

    await writeRound(a);
    await b.caughtUpWith(a);
    // Release 1.2.0 does not run beside this one.
    await b.kill();
    await killAndUpgrade(a);
    await killAndUpgrade(b);
    await cluster.inStep();
    await writeRound(a);
    await replay(a);
    await b.caughtUpWith(a);
    await cluster.inStep();
    await a.kill();
    await eventually(() => isPromoted(b));
    await writeRound(b);
    await replay(b);
    await killAndUpgrade(a);
    await cluster.inStep();
    await writeRound(b);
    await killAndUpgrade(b);
    await cluster.inStep();

    await eventually(async () => (await replay(b)).length === lastingKeys.length, 60_000);
    await a.caughtUpWith(b);
    for (const node of [a, b]) {
      await eventually(async () => (await replay(node)).toSorted().join() === lastingKeys.toSorted().join());
      expect((await node.request('GET', '/keys?count=true')).body).to.equal(`${lastingKeys.length}`);
    }
  });
});

async function isPromoted(node: NodeProcess): Promise<boolean> {
  try {
    await promisify(execFile)(PROMOTE, [node.url, '--yes', '--json'], { timeout: 30_000 });
    return true;
  } catch (error) {
    // A replica refuses until it has noticed the primary's silence.
    expect((error as { code: number }).code).to.equal(7);
    return false;
  }
}
