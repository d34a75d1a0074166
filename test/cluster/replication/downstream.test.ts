import { setImmediate as nextTurn } from 'node:timers/promises';
import { expect } from 'chai';
import { WRITE_LEVEL_HEADERS } from '../../../lib/cluster/membership/stated-level.ts';
import { LIMITS } from '../../../lib/base/limits.ts';
import type { TransportRequest, TransportResponse } from '../../../lib/env/network/transport.ts';
import { Downstream } from '../../../lib/cluster/replication/downstream.ts';
import { neededAfterLsn } from '../../../lib/cluster/replication/log-retainer.ts';
import { LEASE_MS } from '../../../lib/cluster/read-leases/step-lease.ts';
import { MemberList } from '../../../lib/cluster/membership/member-list.ts';
import { StreamDecoder, type StreamRecord } from '../../../lib/cluster/replication/stream-protocol.ts';
import { type Logger, SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { CommitUnderTest, EPOCH } from '../../write/commit-under-test.ts';
import { collectGarbage } from '../../support/collect-garbage.ts';
import type { AckBound } from '../../../lib/protocol/ack-bound.ts';
import { noMetrics } from '../../support/no-metrics.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { encodeConfirmation } from './encode-confirmation.ts';

const CLUSTER_ID = 'c1'.repeat(16);
const nodeId = (index: number): string => index.toString(16).padStart(32, '0');

async function downstreamUnderTest(logger: Logger = SILENT_LOGGER, keepsStep = false) {
  const test = await CommitUnderTest.create();
  const { clock, disk, wal } = test;
  await disk.makeDirectory('/node');
  const members = await MemberList.load(disk, '/node');
  let confirmations = 0;
  const promised: { bound: AckBound | undefined } = { bound: undefined };
  const downstream = new Downstream({
    wal,
    disk,
    clock,
    random: new SeededRandom(1),
    logger,
    metrics: noMetrics(),
    clusterId: CLUSTER_ID,
    nodeId: nodeId(0xffff),
    nodeName: 'primary',
    members,
    isPrimary: () => true,
    primaryNeededAfterLsn: () => undefined,
    keepsStep: () => keepsStep,
    askMembers: () => Promise.resolve(),
    ackBound: () => promised.bound,
    onFailed: () => {},
    onConfirmed: () => {
      confirmations += 1;
    },
    heartbeat: () => ({
      kind: 'heartbeat',
      lsn: wal.end.lsn,
      epoch: EPOCH,
      wallMs: clock.wallMs(),
      path: [nodeId(0xffff)],
    }),
  });
  const serve = (query: string, more: Partial<TransportRequest> = {}): Promise<TransportResponse> =>
    clock.until(
      downstream.sender.serve({
        method: 'GET',
        target: `/wal?${query}`,
        headers: WRITE_LEVEL_HEADERS,
        ...more,
      }),
    );
  /** What a follower says that has all there is now. */
  const atEnd = (): string =>
    `after=${wal.end.lsn}&epoch=${EPOCH.id}&chain=${wal.end.chain.toString(16).padStart(8, '0')}`;
  return {
    test,
    clock,
    disk,
    wal,
    members,
    downstream,
    serve,
    atEnd,
    promised,
    confirmationCount: () => confirmations,
  };
}

/** Reads a stream's records until `enough` says so; the stream stays open. */
function reader(response: TransportResponse): {
  next: () => Promise<StreamRecord[] | undefined>;
  leave: () => Promise<void>;
} {
  const decoder = new StreamDecoder();
  const chunks = response.body[Symbol.asyncIterator]();
  return {
    next: async () => {
      const { done, value } = await chunks.next();
      return done === true ? undefined : [...decoder.push(Buffer.from(value))];
    },
    leave: async () => {
      await chunks.return?.();
    },
  };
}

async function kindsUntil(
  stream: ReturnType<typeof reader>,
  clock: { until: <Value>(promise: Promise<Value>) => Promise<Value> },
  enough: (kinds: readonly string[]) => boolean,
): Promise<string[]> {
  const kinds: string[] = [];
  while (!enough(kinds)) {
    const records = await clock.until(stream.next());
    if (records === undefined) break;
    for (const record of records) {
      kinds.push(record.type === 'frame' ? `frame ${record.header.firstLsn}` : record.control.kind);
    }
  }
  return kinds;
}

describe('Downstream', () => {
  it('sends a withdrawn ack bound before the next frame, even in the middle of a chunk', async () => {
    const { test, clock, serve, atEnd, promised } = await downstreamUnderTest();
    const query = atEnd();
    promised.bound = { epochId: EPOCH.id, sinceLsn: 1, acknowledgedLsn: 1 };
    for (const key of ['a', 'b']) await clock.until(test.put(key, 'v'.repeat(100_000)));
    const stream = reader(await serve(query));
    expect(await kindsUntil(stream, clock, (kinds) => kinds.includes('heartbeat'))).to.include('ack-bound');
    // The stream is now in the middle of frame 3, which is longer than a chunk.
    expect(await clock.until(stream.next())).to.deep.equal([]);
    promised.bound = undefined;
    await clock.until(test.put('local', '1'));
    const kinds = await kindsUntil(stream, clock, (each) => each.includes('frame 4'));
    expect(kinds).to.deep.equal(['frame 3', 'ack-bound', 'frame 4']);
    await stream.leave();
  });

  it('sends hello, the salt and every frame, and then a heartbeat each second', async () => {
    const { test, clock, serve } = await downstreamUnderTest();
    await clock.until(test.put('a', '1'));
    const stream = reader(await serve('after=0'));
    expect(await kindsUntil(stream, clock, (kinds) => kinds.length >= 7)).to.deep.equal([
      'hello',
      'salt',
      'frame 1',
      'frame 2',
      'heartbeat',
      'heartbeat',
      'heartbeat',
    ]);
    const [startedMs, kinds] = [
      clock.monotonicMs(),
      await kindsUntil(stream, clock, (kinds) => kinds.length >= 10),
    ];
    expect(kinds.every((kind) => kind === 'heartbeat')).to.be.true;
    expect(clock.monotonicMs() - startedMs).to.be.within(9_000, 11_000);
    await stream.leave();
  });

  it('sends heartbeats to a follower that catches up, although no full chunk ends with a frame', async () => {
    const { test, clock, serve, atEnd } = await downstreamUnderTest();
    const query = atEnd();
    for (let index = 0; index < 8; index += 1) await clock.until(test.put('k', 'v'.repeat(100_000)));
    const stream = reader(await serve(query));
    const untilHeartbeat = (): Promise<string[]> =>
      kindsUntil(stream, clock, (kinds) => kinds.includes('heartbeat'));
    expect(await untilHeartbeat()).to.deep.equal(['hello', 'salt', 'frame 2', 'heartbeat']);
    expect(await kindsUntil(stream, clock, (kinds) => kinds.length >= 2)).to.deep.equal([
      'frame 3',
      'frame 4',
    ]);
    await clock.advance(LIMITS.heartbeatIntervalMs);
    expect(await untilHeartbeat()).to.deep.equal(['frame 5', 'heartbeat']);
    await stream.leave();
  });

  it('sends what becomes durable at once, without waiting for the next heartbeat', async () => {
    const { test, clock, serve } = await downstreamUnderTest();
    const stream = reader(await serve('after=1'));
    await kindsUntil(stream, clock, (kinds) => kinds.includes('heartbeat'));
    const next = stream.next();
    await clock.settle();
    const nowMs = clock.monotonicMs();
    await clock.until(test.put('a', '1'));
    await clock.until(next);
    expect(clock.monotonicMs()).to.equal(nowMs);
    await stream.leave();
  });

  it('streams nothing that is not durable', async () => {
    const { test, clock, serve, wal } = await downstreamUnderTest();
    const stream = reader(await serve(`after=0&node=${nodeId(1)}`));
    for (let index = 0; index < 30; index += 1) {
      const write = test.put(`k${index}`, 'v');
      const records = await clock.until(stream.next());
      for (const record of records ?? []) {
        if (record.type === 'frame') expect(record.header.firstLsn).to.be.at.most(wal.durable.lsn);
      }
      await clock.until(write);
    }
    await stream.leave();
  });

  it('ends its streams with an end frame that says why', async () => {
    const { clock, downstream, serve } = await downstreamUnderTest();
    const stream = reader(await serve('after=1'));
    await kindsUntil(stream, clock, (kinds) => kinds.includes('heartbeat'));
    downstream.close('the node is stopping');
    const nowMs = clock.monotonicMs();
    expect(await kindsUntil(stream, clock, () => false)).to.deep.equal(['end']);
    expect(clock.monotonicMs(), 'at once').to.equal(nowMs);
    expect(await rejectionOf(serve('after=1'))).to.include({ code: 'stopping' });
    expect(clock.timerCount).to.equal(0);
  });

  const bad: readonly (readonly [string, string, string])[] = [
    ['an LSN that is none', 'after=-1', 'bad-request'],
    ['an unknown parameter', 'after=1&from=2', 'unknown-parameter'],
    ['a node id that is none', 'after=1&node=me', 'bad-request'],
    ['another cluster', `after=1&cluster=${'d'.repeat(32)}`, 'other-cluster'],
    ['an epoch it never had', `after=1&epoch=${'d'.repeat(32)}`, 'history-diverged'],
    ['another chain at the same LSN', `after=1&epoch=${EPOCH.id}&chain=00000000`, 'chain-mismatch'],
    ['one who is ahead', `after=2&epoch=${EPOCH.id}`, 'follower-ahead'],
  ];
  for (const [title, query, code] of bad) {
    it(`refuses ${title}`, async () => {
      const { disk, serve, downstream } = await downstreamUnderTest();
      const open = [...disk.openFiles];
      expect(
        await rejectionOf(serve(`${query}${query.includes('node') ? '' : `&node=${nodeId(1)}`}`)),
      ).to.include({ code });
      expect(downstream.followers.all).to.deep.equal([]);
      expect(disk.openFiles).to.deep.equal(open);
    });
  }

  it('names the end of the batch to an anonymous reader that starts inside it, but reports a mismatch to a node', async () => {
    const { test, clock, serve } = await downstreamUnderTest();
    await clock.until(Promise.all(['a', 'b', 'c'].map((key) => test.put(key, '1'))));
    const refusal = await rejectionOf(serve('after=3'));
    expect(refusal).to.include({
      code: 'bad-request',
      message: 'LSN 3 is within a batch, which ends with LSN 4: ask for what comes after that',
    });
    expect(await rejectionOf(serve(`after=3&epoch=${EPOCH.id}&chain=00000000&node=${nodeId(1)}`))).to.include(
      { code: 'chain-mismatch' },
    );
  });

  it('explains that the after parameter takes an LSN, not a position', async () => {
    const { serve } = await downstreamUnderTest();
    expect(await rejectionOf(serve('after=1.9241-5'))).to.have.property(
      'message',
      'after is "1.9241-5", expected an LSN: the number after the dash of a position',
    );
  });

  it('sends no control frame in the middle of a log frame, not even an end frame', async () => {
    const { test, clock, downstream, serve } = await downstreamUnderTest();
    // Three chunks, the last one smaller than an end frame: its bytes would be taken for the value's.
    await clock.until(test.put('large', 'x'.repeat(2 * LIMITS.streamChunkBytes - 60)));
    const chunks = (await serve('after=1')).body[Symbol.asyncIterator]();
    const sent: Buffer[] = [];
    for (;;) {
      const { done, value } = await clock.until(chunks.next());
      if (done === true) break;
      sent.push(Buffer.from(value));
      // Hello, salt, and the first part of the frame are out.
      if (sent.length === 4) downstream.close('the node is stopping');
    }
    expect(sent.length).to.equal(4);
    expect(sent.at(-1)!.includes('the node is stopping')).to.equal(false);
  });

  it('releases the stream after a HEAD, and after a peer leaves before or while reading', async () => {
    const { test, clock, disk, serve, downstream, atEnd } = await downstreamUnderTest();
    for (let index = 0; index < 20; index += 1) await clock.until(test.put(`k${index}`, 'v'));
    const open = [...disk.openFiles];
    for (const leave of [
      async () => void (await serve('after=7', { method: 'HEAD' })),
      async () => reader(await serve(`${atEnd()}&node=${nodeId(1)}`)).leave(),
      async () => {
        const stream = reader(await serve(`${atEnd()}&node=${nodeId(1)}`));
        await clock.until(stream.next());
        await clock.until(stream.next());
        await clock.until(stream.leave());
      },
    ]) {
      await leave();
      expect(neededAfterLsn(downstream.logRetainers), 'nobody reads').to.equal(null);
      expect(downstream.followers.all.every((follower) => follower.streamId === null)).to.be.true;
      expect(disk.openFiles).to.deep.equal(open);
    }
  });

  it('bounds the follower table, however many node ids connect', async () => {
    const { clock, serve, downstream, atEnd } = await downstreamUnderTest();
    const stays = reader(await serve(`${atEnd()}&node=${nodeId(0)}`));
    await clock.until(stays.next());
    for (let index = 1; index <= LIMITS.membersMax + 50; index += 1) {
      await reader(await serve(`${atEnd()}&node=${nodeId(index)}`)).leave();
    }
    expect(downstream.followers.all).to.have.length(LIMITS.membersMax);
    expect(downstream.followers.all[0], 'one that is connected is not forgotten').to.include({
      nodeId: nodeId(0),
    });
    await stays.leave();
  });

  it('lets a second stream of one node id in only when the first no longer confirms', async () => {
    const { clock, serve, downstream, atEnd } = await downstreamUnderTest();
    const first = reader(await serve(`${atEnd()}&node=${nodeId(1)}`));
    await clock.until(first.next());
    expect(await rejectionOf(serve(`${atEnd()}&node=${nodeId(1)}`))).to.include({
      code: 'duplicate-node',
      status: 409,
    });
    await clock.advance(2 * LIMITS.heartbeatIntervalMs);
    const second = reader(await serve(`${atEnd()}&node=${nodeId(1)}`));
    expect(downstream.followers.all).to.have.length(1);
    expect(await kindsUntil(first, clock, () => false), 'the first is dropped').to.not.include('end');
    await clock.until(second.next());
    await second.leave();
  });

  it('drops a follower that confirms nothing for too long, with its confirmations', async () => {
    const { clock, serve, downstream, atEnd } = await downstreamUnderTest();
    const response = await serve(`${atEnd()}&node=${nodeId(1)}&name=frozen`);
    const confirming = downstream.confirmations.serve({
      method: 'POST',
      target: `/peer/confirm?stream=${response.headers['shiplog-stream']}`,
      headers: {},
      body: neverEnding(),
    });
    let isDropped = false;
    response.abort?.addEventListener('abort', () => {
      isDropped = true;
    });
    await clock.advance(LIMITS.peerSilentMs - 1_000);
    expect(isDropped).to.be.false;
    await clock.advance(3_000);
    expect(isDropped).to.be.true;
    expect(downstream.followers.all[0]).to.include({ name: 'frozen', streamId: null });
    expect((await clock.until(confirming)).status, 'a half-open link says no end itself').to.equal(204);
  });

  it('hints at a buffering proxy if a dropped follower never sent a confirmation', async () => {
    const warnings: unknown[] = [];
    const { clock, serve } = await downstreamUnderTest({
      ...SILENT_LOGGER,
      warn: (message, fields) => void warnings.push([message, fields?.['hint']]),
    });
    const stream = reader(await serve(`after=0&node=${nodeId(1)}&name=b&advertise=http://b`));
    await kindsUntil(stream, clock, (kinds) => kinds.includes('heartbeat'));
    await clock.advance(LIMITS.peerSilentMs + 2_000);
    expect(warnings).to.have.length(1);
    expect(String(warnings[0])).to.match(
      /^dropping a follower that has been silent,.*confirmations do not arrive.*proxy/,
    );
    await stream.leave();
  });

  it('drops a stalled anonymous reader, and keeps an active one', async () => {
    const { clock, serve } = await downstreamUnderTest();
    const [deaf, awake] = [await serve('after=1'), await serve('after=1')];
    const stream = reader(awake);
    await kindsUntil(
      stream,
      clock,
      (kinds) => kinds.length > 2 * (LIMITS.answerIdleMs / LIMITS.heartbeatIntervalMs),
    );
    expect([deaf.abort!.aborted, awake.abort!.aborted]).to.deep.equal([true, false]);
    await stream.leave();
  });

  it('caps confirmations at what it sent, and drops a follower that sends an invalid line', async () => {
    const { test, clock, serve, downstream } = await downstreamUnderTest();
    await clock.until(test.put('a', '1'));
    const response = await serve(`after=0&node=${nodeId(1)}`);
    const stream = reader(response);
    await kindsUntil(stream, clock, (kinds) => kinds.includes('frame 2'));
    const lines = [
      encodeConfirmation({
        epochId: EPOCH.id,
        durableLsn: 999,
        appliedLsn: 999,
        isReady: true,
      }),
      Buffer.from('{"epoch":1}\n'),
    ];
    const confirming = downstream.confirmations.serve({
      method: 'POST',
      target: `/peer/confirm?stream=${response.headers['shiplog-stream']}`,
      headers: {},
      body: inPieces(lines),
    });
    expect(await rejectionOf(clock.until(confirming))).to.include({ code: 'bad-request' });
    expect(downstream.followers.all[0]).to.include({ durableLsn: 2, appliedLsn: 2 });
    expect(response.abort?.aborted).to.be.true;
    await stream.leave();
  });

  it('keeps no confirmation in memory while the stream lives', async () => {
    const { serve, downstream } = await downstreamUnderTest();
    const response = await serve(`after=0&node=${nodeId(1)}`);
    const sent: WeakRef<Buffer>[] = [];
    let keptCount = Number.NaN;
    async function* body(): AsyncGenerator<Buffer> {
      while (sent.length < 1_000) {
        const line = encodeConfirmation({
          epochId: EPOCH.id,
          durableLsn: 0,
          appliedLsn: 0,
          isReady: true,
        });
        sent.push(new WeakRef(line));
        yield line;
      }
      await nextTurn();
      collectGarbage();
      keptCount = sent.filter((line) => line.deref() !== undefined).length;
    }
    await downstream.confirmations.serve({
      method: 'POST',
      target: `/peer/confirm?stream=${response.headers['shiplog-stream']}`,
      headers: {},
      body: body(),
    });
    expect(keptCount).to.be.below(10);
  });

  it('keeps counting a node that reconnects while it is being forgotten', async () => {
    const { clock, members, downstream, serve, confirmationCount } = await downstreamUnderTest();
    const known = `after=0&node=${nodeId(1)}&name=r&advertise=${encodeURIComponent('http://r')}`;
    const stream = reader(await serve(known));
    await kindsUntil(stream, clock, (kinds) => kinds.includes('heartbeat'));
    const streamId = downstream.followers.all.find((follower) => follower.nodeId === nodeId(1))?.streamId;
    expect(streamId, 'its live stream').to.be.a('string');
    expect(members.all, 'who only asked for the stream is no member').to.deep.equal([]);
    const reading = Promise.withResolvers<void>();
    const forgotten = Promise.withResolvers<void>();
    const line = encodeConfirmation({
      epochId: EPOCH.id,
      durableLsn: 0,
      appliedLsn: 0,
      isReady: true,
    });
    const body = (async function* () {
      reading.resolve();
      await forgotten.promise;
      yield line;
    })();
    const confirming = downstream.confirmations.serve({
      method: 'POST',
      target: `/peer/confirm?stream=${streamId}`,
      headers: {},
      body,
    });
    await clock.until(reading.promise);
    // The order to forget it was given before it came, and comes to its end now.
    downstream.followers.forget(nodeId(1));
    expect(members.all.map((member) => member.nodeId)).to.include(nodeId(1));
    forgotten.resolve();
    await clock.until(confirming);
    expect(confirmationCount()).to.equal(1);
    await stream.leave();
    downstream.followers.forget(nodeId(1));
    expect(downstream.followers.all).to.deep.equal([]);
  });

  it('rejects a confirmation with a flipped bit', async () => {
    const { test, clock, serve, downstream, confirmationCount } = await downstreamUnderTest();
    for (let index = 0; index < 5; index += 1) await clock.until(test.put(`k${index}`, 'v'));
    const response = await serve(`after=0&node=${nodeId(1)}`);
    const stream = reader(response);
    await kindsUntil(stream, clock, (kinds) => kinds.includes('frame 6'));
    const line = encodeConfirmation({
      epochId: EPOCH.id,
      durableLsn: 2,
      appliedLsn: 2,
      isReady: true,
    });
    line[line.indexOf('"durable":2') + '"durable":'.length]! ^= 4;
    expect(line.toString()).to.include('"durable":6');
    const confirming = downstream.confirmations.serve({
      method: 'POST',
      target: `/peer/confirm?stream=${response.headers['shiplog-stream']}`,
      headers: {},
      body: inPieces([line]),
    });
    expect(await rejectionOf(clock.until(confirming))).to.include({ code: 'bad-request' });
    expect(downstream.followers.all[0]).to.include({ durableLsn: 0 });
    expect(confirmationCount()).to.equal(0);
    await stream.leave();
  });

  it('waits for leases that a former primary may have granted', async () => {
    const { clock, downstream, members } = await downstreamUnderTest(SILENT_LOGGER, true);
    await clock.until(members.add({ nodeId: nodeId(7), name: 'away', url: 'http://away' }));
    await clock.until(downstream.beginTerm());
    const begunMs = clock.monotonicMs();
    await clock.untilTrue(() => downstream.leases.minAppliedLsn === Number.POSITIVE_INFINITY);
    expect(clock.monotonicMs() - begunMs).to.be.greaterThan(LEASE_MS);
  });

  it('retains log for open streams, and for members that have not connected yet', async () => {
    const { test, clock, serve, downstream, wal, members } = await downstreamUnderTest();
    for (let index = 0; index < 5; index += 1) await clock.until(test.put(`k${index}`, 'v'));
    expect(neededAfterLsn(downstream.logRetainers)).to.equal(null);
    const stream = reader(await serve('after=3'));
    expect(neededAfterLsn(downstream.logRetainers)).to.equal(3);
    await clock.until(members.add({ nodeId: nodeId(7), name: 'away', url: 'http://away' }));
    expect(neededAfterLsn(downstream.logRetainers)).to.equal(wal.start.lsn);
    await stream.leave();
  });
});

async function* inPieces(lines: readonly Buffer[]): AsyncGenerator<Uint8Array> {
  for (const line of lines) for (const byte of line) yield Buffer.of(byte);
}

async function* neverEnding(): AsyncGenerator<Uint8Array> {
  yield Buffer.from('');
  await new Promise(() => {});
}
