import { expect } from 'chai';
import { LogReceiver } from '../../../lib/cluster/replication/log-receiver.ts';
import { encodeControl } from '../../../lib/cluster/replication/stream-protocol.ts';
import type { TransportRequest, TransportResponse } from '../../../lib/env/network/transport.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { createRealEnvironment } from '../../../lib/env/real-environment.ts';
import { type Clock, nextTurn, sleep } from '../../../lib/env/time/clock.ts';
import { EpochHistory, type LogPoint } from '../../../lib/protocol/epoch-history.ts';
import { FRAME_HEADER_BYTES, encodeFrame, saltSeed } from '../../../lib/storage/wal/frame.ts';
import type { FrameSource } from '../../../lib/storage/wal/wal.ts';
import { encoded } from '../../support/encoded.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { noMetrics } from '../../support/no-metrics.ts';
import { until } from '../../support/until.ts';

const SALT = Buffer.alloc(8, 7);
const ID = 'ab'.repeat(16);

describe('LogReceiver', () => {
  const environment = createRealEnvironment();
  after(() => environment.transport.close());

  let chain: number;
  let committed: number;
  const greeting = (): Buffer =>
    Buffer.concat([
      encodeControl({
        kind: 'hello',
        streamId: ID,
        clusterId: ID,
        nodeId: ID,
        nodeName: 'upstream',
        members: [],
        writeLevel: 14,
      }),
      encodeControl({ kind: 'salt', salt: SALT.toString('hex') }),
    ]);

  function frame(lsn: number): Buffer {
    const bytes = Buffer.alloc(FRAME_HEADER_BYTES + 8 + 1 + 1);
    const frame = encodeFrame(
      { firstLsn: lsn, epochNumber: 1, wallMs: 1, ...encoded([{ kind: 'put', key: 'k', value: 'v' }]) },
      bytes,
      0,
      { chain, seed: saltSeed(SALT) },
    );
    chain = frame.chain;
    return bytes;
  }

  interface Circumstances {
    readonly clock?: Clock;
    readonly readCount?: () => number;
    readonly isAwaitedHere?: boolean;
  }

  /** Follows a stream until so many frames are committed, for a second at most. */
  async function follow(
    frameCount: number,
    stream: (cut: Promise<never>) => AsyncGenerator<Buffer>,
    onCommit: () => Promise<void>,
    circumstances: Circumstances = {},
  ): Promise<void> {
    chain = 0;
    committed = 0;
    const receiver = receiverOf(stream, onCommit, circumstances);
    receiver.start();
    for (let waits = 0; waits < 100 && committed < frameCount; waits += 1) {
      await new Promise((wake) => setTimeout(wake, 10));
    }
    await receiver.stop();
    expect(committed).to.equal(frameCount);
  }

  function receiverOf(
    stream: (cut: Promise<never>) => AsyncGenerator<Buffer>,
    onCommit: () => Promise<void>,
    { clock = environment.clock, readCount = () => 0, isAwaitedHere = false }: Circumstances,
  ): LogReceiver {
    const end: { point: LogPoint } = { point: { lsn: 0, chain: 0 } };
    return new LogReceiver({
      ...environment,
      clock,
      logger: SILENT_LOGGER,
      metrics: noMetrics(),
      transport: {
        request: (_url: string, { method, signal }: TransportRequest): Promise<TransportResponse> => {
          const cut = new Promise<never>((_resolve, reject) =>
            signal!.addEventListener('abort', () => reject(signal!.reason as Error)),
          );
          cut.catch(() => {});
          return method === 'GET' ? Promise.resolve({ status: 200, headers: {}, body: stream(cut) }) : cut;
        },
        close: async () => {},
      },
      upstreamUrl: 'http://upstream',
      sink: {
        get end() {
          return end.point;
        },
        history: EpochHistory.EMPTY,
        get visibleLsn() {
          return end.point.lsn;
        },
        isReady: true,
        get readCount() {
          return readCount();
        },
        isAwaited: isAwaitedHere,
        commit: async (sources: readonly FrameSource[]) => {
          committed += sources.length;
          end.point = { lsn: committed, chain: 0 };
          await onCommit();
        },
      },
      clusterId: ID,
      nodeId: 'cd'.repeat(16),
      nodeName: 'receiver',
      advertiseUrl: 'http://receiver',
      onMembers: () => {},
      onRefused: () => {},
      onFailed: () => {},
    });
  }

  /** Why the stream broke that brought a heartbeat at each of these moments, and then nothing more. */
  async function silenceAfter(heartbeatsAtMs: readonly number[]): Promise<string | undefined> {
    const clock = FakeClock.withRealTurns();
    async function* stream(cut: Promise<never>): AsyncGenerator<Buffer> {
      for (const [index, atMs] of heartbeatsAtMs.entries()) {
        await Promise.race([sleep(clock, atMs - clock.monotonicMs()), cut]);
        const heartbeat = encodeControl({
          kind: 'heartbeat',
          lsn: 0,
          epoch: { number: 1, id: ID },
          wallMs: atMs,
          path: [ID],
        });
        yield index === 0 ? Buffer.concat([greeting(), heartbeat]) : heartbeat;
      }
      await cut;
    }
    const receiver = receiverOf(stream, () => Promise.resolve(), { clock });
    receiver.start();
    const broken = until(() => receiver.status.lastError !== undefined);
    await clock.stepUntil(broken, 500);
    const { lastError } = receiver.status;
    await receiver.stop();
    return lastError;
  }

  it('hints at buffering if the stream was never steady before it fell silent', async () => {
    const plain = 'http://upstream was silent for 10000 ms';
    expect(await silenceAfter([1_000, 2_000, 3_000, 4_000])).to.equal(plain);
    for (const lumps of [[], [1_000], [1_000, 7_000, 13_000]]) {
      expect(await silenceAfter(lumps)).to.equal(
        `${plain}: it is cut off, or a proxy in between buffers its answers`,
      );
    }
  });

  /**
   * A frame that arrives in the very moment in which the group before it has been committed must not
   * wait for the next bytes of the stream: that was up to a second, until the next heartbeat.
   */
  it('commits frames that arrive just as a group is done without waiting for more bytes', async () => {
    const frameCount = 144;
    let onCommitted: () => void = () => {};

    async function* stream(cut: Promise<never>): AsyncGenerator<Buffer> {
      yield greeting();
      for (let lsn = 1; lsn <= frameCount; lsn += 1) {
        const done = new Promise<void>((resolve) => {
          onCommitted = resolve;
        });
        // The stream waits for each commit: a frame that is forgotten stops it for good.
        yield frame(lsn);
        await Promise.race([done, cut]);
        // Each time a few microtasks later: one of them hits the end of the commit loop.
        for (let turn = 0; turn < lsn % 12; turn += 1) await Promise.resolve();
      }
      await cut;
    }

    await follow(frameCount, stream, async () => {
      onCommitted();
      for (let turn = 0; turn < committed / 12; turn += 1) await Promise.resolve();
    });
  });

  describe('while each turn of the event loop brings a frame', () => {
    const frameCount = 60;
    /** Of virtual time. */
    let turns = 0;
    const clock: Clock = {
      monotonicMs: () => turns / 4,
      wallMs: () => turns / 4,
      sinceBootMs: () => turns / 4,
      setTimer: (delayMs, callback) => {
        if (delayMs > 100) return environment.clock.setTimer(delayMs, callback);
        return environment.clock.setTimer(0, () => {
          turns += 4 * delayMs;
          callback();
        });
      },
      defer: (callback) => {
        environment.clock.defer(() => {
          turns += 1;
          callback();
        });
      },
    };

    async function commitsOf(
      isAwaited: boolean | undefined,
      readsPerTurn: number,
      isAwaitedHere = false,
    ): Promise<number> {
      let commits = 0;
      async function* stream(cut: Promise<never>): AsyncGenerator<Buffer> {
        const heartbeat = {
          kind: 'heartbeat',
          lsn: 0,
          epoch: { number: 1, id: ID },
          wallMs: 1,
          path: [ID],
        } as const;
        yield Buffer.concat([
          greeting(),
          encodeControl(isAwaited === undefined ? heartbeat : { ...heartbeat, isAwaited }),
        ]);
        let askedTurns = turns;
        for (let lsn = 1; lsn <= frameCount;) {
          const arrived = Math.min(Math.max(1, turns - askedTurns), frameCount + 1 - lsn);
          askedTurns = turns;
          yield Buffer.concat(Array.from({ length: arrived }, () => frame(lsn++)));
          await nextTurn(environment.clock);
        }
        await cut;
      }
      await follow(frameCount, stream, () => Promise.resolve(void (commits += 1)), {
        clock,
        readCount: () => readsPerTurn * turns,
        isAwaitedHere,
      });
      return commits;
    }

    it('groups the frames of several milliseconds if reads keep the node busy', async () => {
      expect(await commitsOf(false, 64)).to.be.below(frameCount / 4);
    });

    it('commits them at once if clients of the primary wait, or the heartbeat does not say', async () => {
      expect(await commitsOf(true, 64)).to.be.above(frameCount / 2);
      expect(await commitsOf(undefined, 64)).to.be.above(frameCount / 2);
    });

    it('commits them at once if clients of this node wait for their forwarded writes', async () => {
      expect(await commitsOf(false, 64, true)).to.be.above(frameCount / 2);
    });

    it('commits them at once if there are few reads', async () => {
      expect(await commitsOf(false, 1)).to.be.above(frameCount / 4);
    });
  });
});
