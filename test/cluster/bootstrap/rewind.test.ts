import { expect } from 'chai';
import { spy, stub } from 'sinon';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { PeerCalls, peerAnswer } from '../../../lib/cluster/peers/peer-calls.ts';
import { SalvageReader } from '../../../lib/cluster/salvage/salvage-reader.ts';
import { type TransportHandler, readBody } from '../../../lib/env/network/transport.ts';
import { readSalvage } from '../../faults/scenarios/journal.ts';
import { engineOf } from '../../services/past/undo-pair.ts';
import { type Machine, clientTransport, handlerOf } from '../../support/memory-cluster.ts';
import type { DiskCall, DiskFault } from '../../support/memory-disk.ts';
import { asText } from '../../support/as-text.ts';
import { BINARY, EVERY_BYTE } from '../../support/binary-values.ts';
import { FaultyFile, promote, stateOf, untilEqual } from '../promotion/three-nodes.ts';
import {
  ForkedPair,
  NEW_STATE,
  OLD_STATE,
  SHARED_REQUEST,
  TAIL_REQUEST,
  generationsOf,
  valuesOf,
} from './forked-pair.ts';

describe('an old primary that rewinds', () => {
  for (const isRestarted of [true, false]) {
    it(`gets the primary's table without a snapshot after it was ${isRestarted ? 'killed' : 'cut off'}`, async () => {
      const pair = await ForkedPair.create();
      const { cluster, a } = pair;
      expect(valuesOf(a)).to.deep.equal(OLD_STATE);
      if (isRestarted) a.kill();
      cluster.network.heal();
      if (isRestarted) await a.start();
      await pair.expectEqual();
      expect(valuesOf(a)).to.deep.equal(NEW_STATE);
      expect(pair.asked).to.include('/peer/rows').and.not.to.include('/snapshot');
      expect(generationsOf(a)).to.deep.equal(['/data/node/gen-000001']);
      await cluster.clock.advance(5_000);
      expect(a.disk.directories('/data/node/gen-000001/rewind')).to.deep.equal([]);
      await cluster.stopAll();
    });
  }

  describe('whose table lacks writes as it closes', () => {
    const diskFull = new ShiplogError('disk-full', 'no space left');

    /** Lets the last transaction before the rewind fail. */
    async function returnWith(error: ShiplogError): Promise<ForkedPair> {
      const pair = new ForkedPair();
      const { cluster, a, b } = pair;
      await pair.writeShared();
      cluster.network.partition(a.url, b.url);
      const stop = spy(engineOf(a).table, 'stop');
      stub(a.stores.last!, 'apply').callsFake(() => Promise.reject(stop.called ? error : diskFull));
      await pair.put(a, 'created', 'tail');
      await pair.failOver();
      cluster.network.heal();
      await cluster.clock.advance(10_000);
      return pair;
    }

    it('fails after an I/O error, because the kernel may have dropped pages of the table', async () => {
      const { cluster, a, asked } = await returnWith(
        new ShiplogError('store-failed', 'EIO: i/o error, fdatasync'),
      );
      expect(stateOf(a)).to.equal('failed');
      expect(asked).not.to.include('/peer/rows');
      await cluster.stopAll();
    });

    it('goes on if it has only lacked space', async () => {
      const pair = await returnWith(diskFull);
      await pair.expectEqual();
      await pair.cluster.stopAll();
    });
  });

  it('saves its tail in a salvage file that names no directory to delete', async () => {
    const pair = await returned();
    const { a } = pair;
    const [name] = a.node.report.status().salvage;
    const { header, operationCount } = await SalvageReader.open(a.disk, `/data/node/salvage/${name}`);
    expect(header).to.include({ generation: 'none', isComplete: true });
    expect(operationCount).to.equal(10);
    await pair.cluster.stopAll();
  });

  it("agrees with the primary's digests afterwards", async () => {
    const pair = await returned();
    await pair.put(pair.b, 'later', 'b');
    await pair.cluster.clock.advance(5_000);
    expect(pair.a.node.report.status().table).to.include({ verdict: 'sound' });
    await pair.cluster.stopAll();
  });

  it("forgets the tail's idempotency records, and keeps the earlier ones", async () => {
    const pair = await returned();
    const { cluster, a } = pair;
    expect(await promote(cluster, a)).to.include({ type: 'promoted', kind: 'switchover' });
    await pair.write(a, { kind: 'put', key: 'untouched', value: 'again' }, SHARED_REQUEST);
    await pair.write(a, { kind: 'put', key: 'created', value: 'again' }, TAIL_REQUEST);
    expect(valuesOf(a)).to.include({ untouched: 'shared', created: 'again' });
    await cluster.stopAll();
  });

  it('lets a watcher and a follower go on from before the fork', async () => {
    const pair = new ForkedPair();
    const { cluster, a, b } = pair;
    await pair.writeShared();
    const start = a.node.reads.visiblePosition();
    const c = cluster.machine('c', { follow: b.url });
    await c.start();
    await untilEqual(cluster, b, c);
    await c.stop();
    await pair.put(a, 'created-by-b', 'before the fork');
    await untilEqual(cluster, a, b);
    await pair.writeTail();
    await pair.failOver();
    cluster.network.heal();
    await pair.expectEqual();

    const watching = new AbortController();
    const request = { prefixes: ['created'], keys: [], start, hasValues: true };
    const watch = await cluster.clock.until(a.node.watches.open(request, watching.signal));
    // The first event only confirms the position.
    await cluster.clock.until(watch.next(1_000));
    const events = await cluster.clock.until(watch.next(1_000));
    expect(events.flatMap(({ value }) => value?.toString() ?? [])).to.deep.equal(['before the fork', 'b']);
    watching.abort(new Error('enough'));

    await c.start({ follow: a.url });
    await untilEqual(cluster, a, c);
    expect(valuesOf(c)).to.deep.equal(NEW_STATE);
    expect(generationsOf(c), 'no second snapshot').to.deep.equal(['/data/node/gen-000001']);
    await cluster.stopAll();
  });

  it('fetches binary values, and saves those of its tail as base64', async () => {
    const pair = new ForkedPair();
    const { cluster, a, b } = pair;
    await pair.writeShared();
    await pair.write(a, { kind: 'put', key: 'binary', value: EVERY_BYTE });
    await untilEqual(cluster, a, b);
    await pair.writeTail();
    await pair.write(a, { kind: 'put', key: 'binary', value: BINARY });
    await pair.failOver();
    cluster.network.heal();
    await pair.expectEqual();
    expect(a.node.reads.read('binary')?.value).to.deep.equal(EVERY_BYTE);
    expect(pair.asked).not.to.include('/snapshot');
    expect((await readSalvage(a))[0]!.writes.at(-1)).to.include({ key: 'binary', base64: '/wCA' });
    await cluster.stopAll();
  });

  it('fetches many keys and large rows in pages', async () => {
    const pair = new ForkedPair();
    const { cluster, a, b } = pair;
    await pair.writeShared();
    await a.fill(600, 'small');
    await a.fill(3, 'large', 600_000);
    await untilEqual(cluster, a, b);
    await pair.writeTail();
    await a.fill(3, 'large', 5);
    await a.fill(600, 'small', 5);
    await pair.failOver();
    cluster.network.heal();
    await pair.expectEqual();
    expect(pair.asked.filter((path) => path === '/peer/rows')).to.have.lengthOf(5);
    expect(pair.asked).not.to.include('/snapshot');
    await cluster.stopAll();
  });

  it('shows no read until the log has arrived, and waits for a primary that is away', async () => {
    const pair = await ForkedPair.create();
    const { cluster, a, b } = pair;
    answerWith(pair, '/wal', () => Promise.reject(new ShiplogError('not-ready', 'not now')));
    cluster.network.heal();
    await cluster.clock.untilTrue(() => pair.asked.includes('/wal'));
    await b.stop();
    await cluster.clock.advance(60_000);
    expect(() => a.get('set-by-both')).to.throw('this node is bootstrapping');
    await b.start();
    await cluster.clock.untilTrue(() => stateOf(a) === 'following');
    expect(valuesOf(a)).to.deep.equal(NEW_STATE);
    expect(pair.asked).not.to.include('/snapshot');
    await cluster.stopAll();
  });

  it('goes on with the next primary if the first one dies during the download', async () => {
    const pair = await ForkedPair.create();
    const { cluster, a, b } = pair;
    const c = cluster.machine('c', { follow: b.url });
    await c.start();
    await untilEqual(cluster, b, c);
    answerWith(pair, '/peer/rows', () => Promise.reject(new ShiplogError('not-ready', 'not now')));
    cluster.network.heal();
    await cluster.clock.untilTrue(() => pair.asked.includes('/peer/rows'));
    b.crash();
    await cluster.clock.advance(4_000);
    await forceAlone(pair, c);
    await untilEqual(cluster, a, c);
    expect(valuesOf(a)).to.deep.equal(NEW_STATE);
    expect(pair.asked).not.to.include('/snapshot');
    await cluster.stopAll();
  });

  it('keeps its whole old state if it is stopped during the download', async () => {
    const pair = await ForkedPair.create();
    const { cluster, a, b } = pair;
    answerWith(pair, '/wal', () => Promise.reject(new ShiplogError('not-ready', 'not now')));
    cluster.network.heal();
    await cluster.clock.untilTrue(() => pair.asked.includes('/wal'));
    await a.stop();
    await b.stop();
    await a.start();
    await forceAlone(pair, a);
    expect(valuesOf(a)).to.deep.equal(OLD_STATE);
    await cluster.stopAll();
  });

  it('waits for space if the disk is full when it decides', async () => {
    const file = new FaultyFile();
    const pair = await ForkedPair.create({}, file.disk);
    const { cluster, a } = pair;
    file.failing = 'splice.json';
    cluster.network.heal();
    await cluster.clock.advance(10_000);
    expect(stateOf(a)).to.equal('bootstrapping');
    file.failing = undefined;
    await pair.expectEqual();
    expect(pair.asked).not.to.include('/snapshot');
    await cluster.stopAll();
  });

  it('uses no rows that were read in another history than the log it gets', async () => {
    const pair = await ForkedPair.create();
    const { cluster, b } = pair;
    let lies = 0;
    answerWith(pair, '/peer/rows', async (request) => {
      if (lies > 0) return handlerOf(b.node)(request);
      lies += 1;
      const { keys } = JSON.parse(Buffer.from(request.body as Uint8Array).toString()) as { keys: string[] };
      const end = { lsn: b.node.reads.visiblePosition().lsn, chain: 1 };
      return peerAnswer({ end, keyCount: keys.length, rows: [] });
    });
    cluster.network.heal();
    await pair.expectEqual();
    expect(lies).to.equal(1);
    expect(pair.asked).not.to.include('/snapshot');
    await cluster.stopAll();
  });

  describe('takes a snapshot instead', () => {
    const answers: Record<string, [path: string, handler: TransportHandler]> = {
      'refuses the route': ['/peer/rows', () => Promise.reject(new ShiplogError('no-such-route', 'unknown'))],
      'keeps sending rows that it was not asked for': [
        '/peer/rows',
        async () => {
          const row = { key: 'untouched', value: 'forged', lsn: 2, expiresAtMs: null };
          return peerAnswer({ end: { lsn: 99, chain: 0 }, keyCount: 1, rows: [row] });
        },
      ],
    };
    for (const [what, [path, handler]] of Object.entries(answers)) {
      it(`if the primary ${what}`, async () => {
        const pair = await ForkedPair.create();
        answerWith(pair, path, handler);
        await expectSnapshot(pair);
      });
    }

    it("if the primary's log no longer reaches back to the fork", async () => {
      const pair = await ForkedPair.create();
      await pair.b.stop();
      await pair.b.start({ retention: { bytesMin: 0, msMin: 0, bytesMax: 1, msMax: 1 } });
      await pair.b.fill(200, 'more', 100);
      await pair.cluster.clock.advance(3_000);
      await expectSnapshot(pair);
    });

    async function expectSnapshot(pair: ForkedPair): Promise<void> {
      pair.cluster.network.heal();
      await pair.expectEqual();
      expect(pair.asked).to.include.members(['/peer/rows', '/snapshot']);
      expect(generationsOf(pair.a)).to.have.lengthOf(2);
      await pair.cluster.stopAll();
    }
  });

  for (const how of ['a power cut', 'a kill and then a power cut'] as const) {
    it(`has either its old or the new state after ${how} at any change to its disk (slow)`, async () => {
      const outcomes = new Set<string>();
      for (let count = 1; ; count += 1) {
        const outcome = await crashAt(count, how);
        if (outcome === undefined) break;
        outcomes.add(outcome);
      }
      expect([...outcomes]).to.have.members(['old', 'new']);
    });
  }
});

describe('the route for the rows of a rewind', () => {
  it('sends a row that has expired, because the log has yet to delete it', async () => {
    const pair = await ForkedPair.create();
    const { cluster, b } = pair;
    await pair.write(b, { kind: 'timed-put', key: 'brief', value: 'expired', expiry: { ttlMs: 5 } });
    await cluster.clock.advance(10);
    expect(b.get('brief')).to.equal(undefined);
    const answer = await ask(pair, { forkLsn: b.node.reads.visiblePosition().lsn, keys: ['brief'] });
    expect(answer).to.have.nested.property('rows[0].value', 'expired');
    await cluster.stopAll();
  });

  it('drops the oldest answer if peers leave too many unread', async () => {
    const { cluster, b } = await ForkedPair.create();
    const { headers, body } = peerAnswer({ forkLsn: 1, keys: [] });
    const request = { method: 'POST', target: '/peer/rows', headers, body: await readBody(body, 100) };
    const answers = [];
    for (let count = 0; count < 5; count += 1) answers.push(await b.node.peers.servePeer(request));
    expect(answers.map(({ abort }) => abort!.aborted)).to.deep.equal([true, false, false, false, false]);
    await cluster.stopAll();
  });

  it('refuses a request with too many keys, a key that is too long, or no LSN', async () => {
    const pair = await ForkedPair.create();
    for (const request of [
      { forkLsn: 1, keys: Array.from({ length: 501 }, String) },
      { forkLsn: 1, keys: ['k'.repeat(1_025)] },
      { keys: ['key'] },
    ]) {
      const error = await ask(pair, request).catch((cause: unknown) => cause);
      expect(error).to.include({ code: 'bad-request' });
    }
    await pair.cluster.stopAll();
  });
});

async function returned(): Promise<ForkedPair> {
  const pair = await ForkedPair.create();
  pair.cluster.network.heal();
  await pair.expectEqual();
  return pair;
}

function ask({ cluster, b }: ForkedPair, request: object): Promise<unknown> {
  const calls = new PeerCalls({ transport: clientTransport(cluster), clock: cluster.clock });
  return cluster.clock.until(calls.ask(b.url, '/peer/rows', request, 1_000));
}

/** Makes `b` answer one path with `handler`, until it restarts. */
function answerWith({ cluster, b }: ForkedPair, path: string, handler: TransportHandler): void {
  cluster.network.unlisten(b.url);
  cluster.network.listen(b.url, (request) =>
    (request.target.startsWith(path) ? handler : handlerOf(b.node))(request),
  );
}

async function forceAlone({ cluster }: ForkedPair, machine: Machine): Promise<void> {
  expect(await promote(cluster, machine, { force: true, acceptLoss: 'unknown' })).to.include({
    type: 'promoted',
  });
}

const CHANGES: readonly DiskCall['name'][] = [
  'makeDirectory',
  'remove',
  'rename',
  'syncDirectory',
  'writeAt',
  'truncate',
  'sync',
];

/**
 * Ends the process of `a` right after the `count`th change that its return makes to the disk. Then checks what
 * the disk holds, and that the return succeeds from there.
 * @returns which state the disk held, or undefined if the return has fewer changes.
 */
async function crashAt(count: number, how: string): Promise<'old' | 'new' | undefined> {
  let left = Number.POSITIVE_INFINITY;
  const intercept = ({ name }: DiskCall): DiskFault | undefined =>
    CHANGES.includes(name) && (left -= 1) === 0 ? { kind: 'halt', effect: true } : undefined;
  const pair = await ForkedPair.create({}, { intercept });
  const { cluster, a, b } = pair;
  left = count;
  cluster.network.heal();
  const isDone = (): boolean =>
    stateOf(a) === 'following' && a.disk.directories('/data/node/gen-000001/rewind').length === 0;
  await cluster.clock.untilTrue(() => left <= 0 || isDone());
  if (left > 0) return undefined;

  cluster.network.partition(a.url, b.url);
  if (how === 'a power cut') a.crash();
  else a.kill();
  if (how === 'a kill and then a power cut') {
    await a.start();
    a.crash();
  }
  const image = a.image();
  await a.start();
  const rows = storedRowsOf(a);
  const outcome = rows['set-by-both'] === 'b' ? 'new' : 'old';
  expect(rows, `after change ${count}`).to.deep.equal(outcome === 'new' ? NEW_STATE : OLD_STATE);

  a.kill();
  a.mount(image);
  cluster.network.heal();
  await a.start();
  await pair.expectEqual();
  expect(pair.asked, `after change ${count}`).not.to.include('/snapshot');
  expect((await readSalvage(a)).map(({ writes }) => writes.length)).to.deep.equal([9]);
  return outcome;
}

/** Returns what the machine's table holds. A snapshot or a digest would be made of it, without the log. */
function storedRowsOf({ stores }: Machine): Record<string, string | undefined> {
  return Object.fromEntries(Object.keys(OLD_STATE).map((key) => [key, asText(stores.last!.get(key)?.value)]));
}
