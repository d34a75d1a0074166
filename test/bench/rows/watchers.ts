/** What watchers cost a node: many with a prefix each, and one of all keys that reads nothing. */
import { once } from 'node:events';
import { type Socket, connect } from 'node:net';
import { keyAt } from '../../../lib/cli/bench/protocol.ts';
import { generateLoad } from '../generated-load.ts';
import { table, whole } from '../markdown.ts';
import { median } from '../statistics.ts';
import { SET, loadByWrk } from './calls.ts';
import { memoryOf } from '../process-figures.ts';
import { type Rig, until } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, ratioFinding } from './row.ts';

/** Of `clients`. */
const WATCHERS = 10;
const ROOM = ['--connections-max', '40000', '--waiting-requests-max', '20000'];
const UNWATCHED_SET = { ...SET, path: '/set/other-{}' };
const KINDS = ['alone', 'stalled', 'watched'] as const;
/** No other part of an answer's body has this letter. */
const OF_KEY = 'k'.charCodeAt(0);
const MIB = 1024 * 1024;
const BUFFERS_MIB_MAX = 12;

type ByKind = Readonly<Record<(typeof KINDS)[number], number>>;

export interface WatchersResult {
  /** SETs a second, of both loads together. */
  readonly rounds: readonly ByKind[];
  readonly peakBytes: readonly number[];
  readonly eventCount: number;
}

export const watchers: Row = {
  name: 'watchers',
  run: async (rig) => renderWatchers(await measureWatchers(rig), rig.options),
};

export async function measureWatchers(rig: Rig): Promise<WatchersResult> {
  const { clients, connections, seconds, valueBytes, writesPerS } = rig.options;
  const nodes = await Promise.all(
    KINDS.map(async (kind) => ({
      kind,
      ...(await rig.serve({ dataDirectory: rig.newPath(kind), core: null, flags: ROOM })),
    })),
  );
  const sockets: Socket[] = [];
  let [eventCount, writeCount] = [0, 0];
  const countEvents = (bytes: Buffer): void => {
    for (let at = bytes.indexOf(OF_KEY); at !== -1; at = bytes.indexOf(OF_KEY, at + 1)) eventCount += 1;
  };
  try {
    for (let index = 0; index < WATCHERS * clients; index += 1) {
      sockets.push(await openWatch(nodes[2]!.url, keyAt(index), countEvents));
    }
    const rounds = await rig.rounds(async (count, onStep) => {
      const speeds: Record<string, number> = {};
      for (const { kind, url } of count % 2 === 0 ? nodes.toReversed() : nodes) {
        onStep(kind);
        if (kind === 'stalled') sockets.push((await openWatch(url, '', () => {})).pause());
        await fillBuffers(url);
        const plan = { connections, pipeline: 4, durationMs: seconds * 1_000, requestsPerS: writesPerS };
        const [{ load }, rest] = await Promise.all([
          generateLoad({
            url,
            protocol: 'http',
            what: 'set',
            keys: WATCHERS * clients,
            valueBytes,
            plan,
            spinMs: 0,
          }),
          loadByWrk(url, UNWATCHED_SET, rig.options),
        ]);
        if (kind === 'watched') writeCount += load.answered;
        await until(
          async () => eventCount === writeCount,
          20,
          `the watchers did not get ${writeCount} changes`,
        );
        speeds[kind] = load.requestsPerS + rest.requests / rest.seconds;
      }
      return speeds as ByKind;
    });
    return {
      rounds,
      eventCount,
      peakBytes: nodes.map(({ process }) => memoryOf(process.pid).residentBytesPeak),
    };
  } finally {
    for (const socket of sockets) socket.destroy();
  }
}

/**
 * Until the system's buffers are full, a node can't tell that a watcher reads nothing. All nodes get these
 * writes.
 */
async function fillBuffers(url: string): Promise<void> {
  const body = 'v'.repeat(MIB);
  for (let count = 0; count < BUFFERS_MIB_MAX; count += 1) {
    await (await fetch(`${url}/set/filler`, { method: 'POST', body })).text();
  }
}

const RECEIVED = Buffer.alloc(64 * 1024);

/** Resolves with the head of the answer; `onBytes` gets what follows. */
async function openWatch(url: string, prefix: string, onBytes: (bytes: Buffer) => void): Promise<Socket> {
  const { hostname, port } = new URL(url);
  const callback = (length: number): boolean => {
    if (!socket.emit('head', RECEIVED)) onBytes(RECEIVED.subarray(0, length));
    return true;
  };
  const socket: Socket = connect({
    host: hostname,
    port: Number(port),
    onread: { buffer: RECEIVED, callback },
  });
  socket.write(`GET /watch?prefix=${prefix} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
  await once(socket, 'head');
  // One that reads nothing is cut.
  return socket.on('error', () => {});
}

export function renderWatchers(
  { rounds, peakBytes, eventCount }: WatchersResult,
  { clients, connections, writesPerS }: RowsOptions,
): RowReport {
  const names = {
    alone: 'no watcher',
    stalled: 'a watcher that reads nothing',
    watched: `${whole(WATCHERS * clients)} watchers`,
  };
  const findings = (['watched', 'stalled'] as const).map((kind) =>
    ratioFinding(
      `SET beside ${names[kind]}`,
      rounds.map((round) => round[kind] / round.alone),
      '× without',
      { atLeast: 0.7, aim: 0.95 },
    ),
  );
  const method =
    `Each watcher has a prefix of its own, and ${whole(writesPerS)} SETs a second go to these prefixes ` +
    `at random. Beside them, ${connections} connections of wrk set other keys as fast as they can; ` +
    `the figure counts both. The watchers got all ${whole(eventCount)} changes, ` +
    'and share the two cores with the node and both generators. ' +
    'The watcher that reads nothing watches all keys, and its buffers are full before the load.';
  const rows = KINDS.map((kind, index) => [
    names[kind],
    whole(median(rounds.map((round) => round[kind]))),
    `${whole(peakBytes[index]! / MIB)} MiB`,
  ]);
  return {
    findings,
    text: [method, '', ...table(['', 'SETs/s', 'peak of resident memory'], rows)].join('\n'),
  };
}
