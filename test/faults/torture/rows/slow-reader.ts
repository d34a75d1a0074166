import { once } from 'node:events';
import { type Socket, connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';

import { type Disturbance, disturbances } from '../runner/disturbance.ts';
import { faultRow } from '../runner/fault-row.ts';

const READERS = 8;
const LASTS_MS_MIN = 300;
const LASTS_MS_MORE_MAX = 1_000;
/** Answered in front of Koa; the other one behind it. */
const HOT_REQUEST = 'GET /get/shared-0 HTTP/1.1\r\nHost: localhost\r\n\r\n';
const REQUESTS = [HOT_REQUEST, 'GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n'];
const REQUESTS_AT_ONCE = 1_000;
/** Without a byte taken for so long, the node has stopped reading. */
const STUCK_MS = 200;
const STUCK_TIMEOUT_MS = 20_000;

/** Asks and asks, and reads no answer. */
export class SlowReader {
  readonly #socket: Socket;
  readonly #requests: string;

  private constructor(socket: Socket, request: string) {
    this.#socket = socket;
    this.#requests = request.repeat(REQUESTS_AT_ONCE);
  }

  /**
   * Resolves when the node takes no more questions from it.
   * @throws Error when it goes on taking them.
   */
  static async open(url: string, request = HOT_REQUEST): Promise<SlowReader> {
    const { hostname, port } = new URL(url);
    const socket = connect(Number(port), hostname);
    socket.on('error', () => {});
    await once(socket, 'connect');
    socket.pause();
    const reader = new SlowReader(socket, request);
    if (!(await reader.#askUntilStuck())) {
      throw new Error(
        `${url} still reads after ${socket.bytesWritten} bytes of requests whose answers nobody takes`,
      );
    }
    return reader;
  }

  /**
   * @returns whether the node has held on to it, and takes no more questions. It may have taken some
   * meanwhile: a busy one can seem to be stuck before its time, and the operating system's buffers grow.
   */
  async close(): Promise<boolean> {
    const isStuck = !this.#socket.destroyed && (await this.#askUntilStuck()) && !this.#socket.destroyed;
    this.#socket.destroy();
    return isStuck;
  }

  /** @returns false where the node goes on taking them. */
  async #askUntilStuck(): Promise<boolean> {
    const deadlineMs = performance.now() + STUCK_TIMEOUT_MS;
    while (
      (!this.#socket.writableNeedDrain && this.#socket.write(this.#requests)) ||
      (await isTaken(this.#socket))
    ) {
      if (performance.now() > deadlineMs) return false;
    }
    return true;
  }
}

async function isTaken(socket: Socket): Promise<boolean> {
  const waiting = new AbortController();
  const drained = once(socket, 'drain', { signal: waiting.signal }).then(
    () => true,
    () => false,
  );
  const result = await Promise.race([drained, sleep(STUCK_MS, false, { signal: waiting.signal })]);
  waiting.abort();
  return result;
}

export const slowReader = faultRow({
  name: 'slow-reader',
  summary: `${READERS} clients ask without end and read no answer`,
  requirements: [],
  rounds: { full: 100, release: 6, short: 0 },
  judgesTime: true,
  fault: ({ random }) => {
    return disturbances({
      disturb: async (cluster, round): Promise<Disturbance> => {
        const struck = round % 2 === 1 ? 'primary' : 'replica';
        const readers = await Promise.all(
          Array.from({ length: READERS }, (_, index) =>
            SlowReader.open(cluster[struck].url, REQUESTS[index % REQUESTS.length]),
          ),
        );
        return {
          struck,
          lastsMs: LASTS_MS_MIN + random.below(LASTS_MS_MORE_MAX),
          end: async () => {
            const stuck = (await Promise.all(readers.map((reader) => reader.close()))).filter(
              (isStuck) => isStuck,
            ).length;
            if (stuck < READERS) {
              throw new Error(
                `round ${round}: the ${struck} went on reading from ${READERS - stuck} of ${READERS} ` +
                  'clients that read nothing',
              );
            }
          },
        };
      },
    });
  },
});
