/**
 * What a `NodeLink` can do to the bytes that pass it: cut them off, hold them up, change them, go on for
 * ever. Each fault counts what it has done, since one that did nothing proves nothing.
 */
import { setTimeout as sleep } from 'node:timers/promises';

import type { SeededRandom } from '../../../support/seeded-random.ts';

/** One direction of one connection: bytes in, bytes out. To return ends the connection. */
export type Way = (chunks: AsyncIterable<Buffer>) => AsyncIterable<Buffer>;

export interface Passage {
  readonly toNode: Way;
  readonly toPeer: Way;
}

export interface LinkFault {
  /** Asked once for each connection. */
  readonly passage: () => Passage;
  /** How often it has struck. */
  readonly hits: number;
}

const UNHARMED: Way = (chunks) => chunks;
const HEAD_END = '\r\n\r\n';
/** One bit in so many bytes, about: most records arrive whole, and some don't. */
const BYTES_PER_FLIP = 10_000;
const DELAY_MS_MAX = 40;
const FILLER = Buffer.alloc(64 * 1024, 'x');

/**
 * Ends connections after so many bytes, and later ones after more: three after each number, towards the node,
 * towards its peer, and in both directions. (With two, a stream and its confirmations could always meet the
 * same.)
 */
export class CutLater implements LinkFault {
  hits = 0;
  #connections: number;

  /** @param startBytes where the first connection is cut. */
  constructor(startBytes: number) {
    this.#connections = 3 * startBytes;
  }

  get nextBytes(): number {
    return Math.floor(this.#connections / 3);
  }

  readonly passage = (): Passage => {
    const cut = this.#cutAfter(this.nextBytes);
    const turn = this.#connections % 3;
    this.#connections += 1;
    return { toNode: turn === 1 ? UNHARMED : cut, toPeer: turn === 0 ? UNHARMED : cut };
  };

  #cutAfter(count: number): Way {
    const onCut = (): void => void (this.hits += 1);
    return async function* cut(chunks) {
      let left = count;
      for await (const chunk of chunks) {
        yield chunk.subarray(0, left);
        left -= chunk.length;
        if (left > 0) continue;
        onCut();
        return;
      }
    };
  }
}

/** Holds up every chunk, each for another time; their order stays. */
export class Delay implements LinkFault {
  hits = 0;
  readonly #random: SeededRandom;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  readonly passage = (): Passage => ({
    toNode: (chunks) => this.#delayed(chunks),
    toPeer: (chunks) => this.#delayed(chunks),
  });

  async *#delayed(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) {
      this.hits += 1;
      await sleep(this.#random.uniform() * DELAY_MS_MAX);
      yield chunk;
    }
  }
}

/**
 * Flips bits of the log and of its confirmations. A client's write that a replica passes on is left alone:
 * no checksum of ours covers it on its way.
 */
export class BitFlips implements LinkFault {
  hits = 0;
  readonly #random: SeededRandom;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  readonly passage = (): Passage => {
    let request = '';
    const isOf = (start: string): boolean => request.startsWith(start);
    return {
      toNode: (chunks) => {
        const harm = this.#flipping(() => isOf('POST /peer/confirm'));
        return harm(remembering(chunks, (head) => (request = head)));
      },
      toPeer: this.#flipping(() => isOf('GET /wal?')),
    };
  };

  #flipping(isHarmed: () => boolean): Way {
    const random = this.#random;
    const onFlip = (): void => void (this.hits += 1);
    return async function* flipping(chunks) {
      for await (const chunk of chunks) {
        if (isHarmed() && random.chance(Math.max(chunk.length / BYTES_PER_FLIP, 0.02))) {
          chunk[random.below(chunk.length)]! ^= 1 << random.below(8);
          onFlip();
        }
        yield chunk;
      }
    };
  }
}

/**
 * Lets the head of an answer or of a confirmation pass, and then goes on for ever, as fast as it is taken.
 */
export class EndlessBody implements LinkFault {
  /** Bytes that were taken. */
  hits = 0;

  readonly passage = (): Passage => {
    let request = '';
    return {
      toNode: (chunks) => {
        const seen = remembering(chunks, (head) => (request = head));
        return this.#endless(seen, () => request.startsWith('POST /peer/confirm'));
      },
      toPeer: (chunks) => this.#endless(chunks, () => true),
    };
  };

  async *#endless(chunks: AsyncIterable<Buffer>, isHarmed: () => boolean): AsyncGenerator<Buffer> {
    let head = '';
    for await (const chunk of chunks) {
      if (!isHarmed()) {
        yield chunk;
        continue;
      }
      head += chunk.toString('latin1');
      const end = head.indexOf(HEAD_END);
      if (end === -1) continue;
      const fields = head.slice(0, end).replace(/\r\n(content-length|transfer-encoding):[^\r]*/gi, '');
      yield Buffer.from(`${fields}\r\nTransfer-Encoding: chunked${HEAD_END}fffffffffff\r\n`, 'latin1');
      for (;;) {
        yield FILLER;
        this.hits += FILLER.length;
      }
    }
  }
}

/** Says which request begins: a connection may have carried others before it. */
async function* remembering(
  chunks: AsyncIterable<Buffer>,
  onRequest: (head: string) => void,
): AsyncGenerator<Buffer> {
  for await (const chunk of chunks) {
    const start = chunk.toString('latin1', 0, 32);
    if (/^[A-Z]+ \//.test(start)) onRequest(start);
    yield chunk;
  }
}
