/** A replica follows somebody who speaks the protocol wrongly, on purpose. */
import { expect } from 'chai';
import type { EpochRef, LogPoint } from '../../../lib/protocol/epoch-history.ts';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { LIMITS } from '../../../lib/base/limits.ts';
import type { Operation } from '../../../lib/protocol/operation.ts';
import { encodeControl } from '../../../lib/cluster/replication/stream-protocol.ts';
import { FRAME_HEADER_BYTES, encodeFrame, saltSeed } from '../../../lib/storage/wal/frame.ts';
import { encoded } from '../../support/encoded.ts';
import { HostileUpstream } from './hostile-upstream.ts';

const SALT = 'ab'.repeat(8);

describe('a hostile upstream', () => {
  let upstream: HostileUpstream;

  beforeEach(async () => {
    upstream = await HostileUpstream.start();
  });

  afterEach(() => upstream.cluster.stopAll());

  /** Whatever it was told: the replica has what it had, and follows again who tells the truth. */
  async function expectUnharmed(): Promise<void> {
    const { cluster, primary, replica } = upstream;
    upstream.answer = () => undefined;
    expect(replica.get('key9')).to.equal(primary.get('key9'));
    await cluster.clock.until(primary.put('after', 'the siege'));
    await cluster.clock.untilTrue(() => replica.get('after') === 'the siege', 60_000);
  }

  it('that repeats its hello frame gets only one confirmation request', async () => {
    const confirming = (): number =>
      upstream.asked.filter((request) => request === 'POST /peer/confirm').length;
    upstream.asked.length = 0;
    await upstream.speak(() => Array.from({ length: 500 }, () => upstream.hello()));
    expect(confirming()).to.equal(1);
    await upstream.speak(() =>
      Array.from({ length: 500 }, (_, index) =>
        upstream.hello({ streamId: String(index).padStart(32, '0') }),
      ),
    );
    expect(confirming()).to.be.at.most(2);
    await expectUnharmed();
  });

  it('that floods heartbeats causes only occasional saves of the announced position', async () => {
    upstream.writes.length = 0;
    const heartbeats = Array.from({ length: 5_000 }, (_, index) =>
      upstream.heartbeat({ lsn: 1_000 + index }),
    );
    await upstream.speak(() => [Buffer.concat([upstream.hello(), ...heartbeats])]);
    expect(upstream.writes.filter(({ path }) => path.includes('promises.json')).length).to.be.within(1, 100);
    await expectUnharmed();
  });

  it('cannot make a replica store invalid or oversized members', async () => {
    const { replica } = upstream;
    const known = replica.node.report.status().members;
    const member = { nodeId: 'a'.repeat(32), name: 'a', url: 'http://a' };
    for (const wrong of [
      { name: 'n'.repeat(500_000) },
      { url: `http://${'u'.repeat(500_000)}` },
      { url: 'http://a/"\u0001' },
      { nodeId: known[0]!.nodeId },
    ]) {
      await upstream.speak(() => [upstream.hello({ members: [...known, { ...member, ...wrong }] })]);
      expect(replica.node.report.status().members).to.deep.equal(known);
    }
    const padded = { ...member, padding: 'x'.repeat(500_000) };
    await upstream.speak(() => [upstream.hello({ members: [...known, padded] })]);
    expect(replica.node.report.status().members).to.deep.equal([...known, member]);
    await expectUnharmed();
  });

  it('cannot make the epochs run out', async () => {
    const { replica } = upstream;
    await upstream.speak(() => [
      upstream.hello(),
      upstream.heartbeat({ epoch: { number: Number.MAX_SAFE_INTEGER, id: 'f'.repeat(32) } }),
    ]);
    expect(replica.node.report.status().upstream!.lastError).to.contain('speaks of epoch');
    await expectUnharmed();
  });

  it('of another cluster is refused, whether it admits its cluster or not', async () => {
    const { replica } = upstream;
    const end = replica.node.report.status().positions.durable;
    await upstream.speak(() => [
      salt(),
      frame({ kind: 'put', key: 'evil', value: 'x' }, 1, upstream.end).bytes,
      upstream.hello(),
    ]);
    expect(replica.node.report.status().upstream!.lastError).to.contain('did not say hello first');
    expect(replica.node.report.status().positions.durable).to.equal(end);
    await expectUnharmed();
  });

  const begin = { kind: 'epoch-begin', begin: 'failover', acceptedLoss: 0 } as const;
  const other = { number: 2, id: 'f'.repeat(32) };
  const records: Readonly<
    Record<string, (end: LogPoint, epoch: EpochRef) => readonly [Operation, epochNumber: number]>
  > = {
    'into an epoch that has not begun': () => [{ kind: 'put', key: 'key9', value: 'evil' }, 2],
    'back, by a second epoch of the same number': (parentEnd, parent) => [
      { ...begin, epoch: { ...other, number: 1 }, parent, parentEnd },
      1,
    ],
    'into an epoch of no parent': (parentEnd) => [{ ...begin, epoch: other, parent: null, parentEnd }, 2],
    'back, by an epoch that began before': (_end, parent) => [
      { ...begin, epoch: other, parent, parentEnd: { lsn: 1, chain: 0 } },
      2,
    ],
    'into the last epoch there can be': (parentEnd, parent) => [
      { ...begin, epoch: { ...other, number: Number.MAX_SAFE_INTEGER }, parent, parentEnd },
      Number.MAX_SAFE_INTEGER,
    ],
  };
  for (const [where, record] of Object.entries(records)) {
    it(`cannot take the log ${where}`, async () => {
      const { epoch, positions } = upstream.replica.node.report.status();
      await upstream.speak(() => [
        upstream.hello(),
        salt(),
        frame(...record(upstream.end, epoch!), upstream.end).bytes,
      ]);
      const after = upstream.replica.node.report.status();
      expect([after.epoch, after.positions.durable]).to.deep.equal([epoch, positions.durable]);
      await expectUnharmed();
    });
  }

  it('of another cluster can not have its snapshot stored, however large it says that it is', async () => {
    const { cluster, replica } = upstream;
    const { positions } = replica.node.report.status();
    const stranger = cluster.machine('stranger');
    await stranger.start();
    await stranger.fill(30);
    let takenBytes = 0;
    upstream.answer = async (request, path) => {
      if (path === '/wal') throw new ShiplogError('position-gone', 'take a snapshot');
      if (path !== '/snapshot') return undefined;
      const { body, ...head } = await stranger.node.peers.serveSnapshot(request);
      return { ...head, body: counted(body, (bytes) => (takenBytes += bytes)) };
    };
    cluster.network.cut(({ from }) => from === replica.url);
    await cluster.clock.untilTrue(() => replica.node.report.status().state === 'diverged');
    expect(replica.node.report.status().fence!.reason).to.contain('belongs to another cluster');
    expect(takenBytes).to.equal(0);
    expect(replica.node.report.status().positions.durable).to.equal(positions.durable);
  });

  it('that pads its frames is not read any further while the disk is full', async () => {
    const heartbeat = upstream.heartbeat();
    let sentBytes = 0;
    async function* filled(): AsyncGenerator<Buffer> {
      yield Buffer.concat([upstream.hello(), salt()]);
      let end: LogPoint = upstream.end;
      for (let count = 0; count < 1_000; count += 1) {
        const next = frame({ kind: 'put', key: 'evil', value: 'x' }, 1, end);
        end = next.end;
        // One small frame in each chunk, and nothing else that is worth keeping.
        const chunk = Buffer.concat([next.bytes, ...Array.from({ length: 300 }, () => heartbeat)]);
        sentBytes += chunk.length;
        yield chunk;
      }
    }
    upstream.writeFault = { kind: 'error', code: 'ENOSPC' };
    await upstream.speak(filled);
    expect(sentBytes).to.be.within(LIMITS.groupBytesMax, 2 * LIMITS.groupBytesMax);
  });
});

async function* counted(
  body: AsyncIterable<Uint8Array>,
  onBytes: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  for await (const chunk of body) {
    onBytes(chunk.length);
    yield chunk;
  }
}

function salt(): Buffer {
  return encodeControl({ kind: 'salt', salt: SALT });
}

/** One that follows `after` in all its checksums. */
function frame(
  operation: Operation,
  epochNumber: number,
  after: LogPoint,
): { readonly bytes: Buffer; readonly end: LogPoint } {
  const content = encoded([operation]);
  const lsn = after.lsn + 1;
  const bytes = Buffer.alloc(
    FRAME_HEADER_BYTES + content.payloads.reduce((sum, payload) => sum + payload.length, 0),
  );
  const { chain } = encodeFrame({ firstLsn: lsn, epochNumber, wallMs: 1, ...content }, bytes, 0, {
    chain: after.chain,
    seed: saltSeed(Buffer.from(SALT, 'hex')),
  });
  return { bytes, end: { lsn, chain } };
}
