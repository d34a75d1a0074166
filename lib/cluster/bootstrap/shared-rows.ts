/**
 * Both sides of `POST /peer/rows`. A node that rewinds its table names the keys of its tail and the LSN of the
 * fork. The primary answers with the rows of these keys that were last written at or before the fork.
 * A node that repairs a damaged row asks any peer for that key, whenever it was written.
 *
 * The route also answers whether a node's table is sound. On the wire, that question is a request without keys.
 */
import * as v from 'valibot';
import { unlessAborted } from '../../base/async/unless-aborted.ts';
import { ShiplogError, assert } from '../../base/errors.ts';
import { KIB, LIMITS, MIB } from '../../base/limits.ts';
import { ID, WHOLE_NUMBER, validated } from '../../base/schema.ts';
import type { TransportRequest, TransportResponse } from '../../env/network/transport.ts';
import type { LogPoint } from '../../protocol/epoch-history.ts';
import type { KeyedRow } from '../../protocol/row.ts';
import { isBase64, valueDocumentOf, valueInDocument } from '../../protocol/value.ts';
import type { Engine } from '../../storage/engine.ts';
import { type PeerCalls, peerAnswer, readPeerCall } from '../peers/peer-calls.ts';

export const ROWS_PATH = '/peer/rows';

/** A request names at most this many keys, so that reading their rows holds up the primary only briefly. */
const PAGE_KEYS_MAX = 500;
/** A request or an answer ends with the key or row that brings it to this many characters. */
const PAGE_CHARACTERS = 128 * KIB;
/** JSON may escape one byte as six characters. */
const ANSWER_BYTES_MAX = 6 * (PAGE_CHARACTERS + LIMITS.keyBytesMax + LIMITS.valueBytesMax) + MIB;
const ANSWER_MS_MAX = 30_000;
/** A node holds at most this many answers that their peers have not read yet. */
const UNREAD_ANSWERS_MAX = 4;
/** A rewind holds all rows in memory. It gives up if they have more characters than this. */
const ROW_CHARACTERS_MAX = 128 * MIB;

const KEY = v.pipe(v.string(), v.minLength(1), v.maxBytes(LIMITS.keyBytesMax));

const REQUEST = v.object({
  forkLsn: WHOLE_NUMBER,
  keys: v.pipe(v.array(KEY), v.maxLength(PAGE_KEYS_MAX)),
});

const SOUNDNESS_QUESTION: RowsRequest = { forkLsn: 0, keys: [] };

const ROW_FIELDS = { key: KEY, lsn: WHOLE_NUMBER, expiresAtMs: v.nullable(WHOLE_NUMBER) };

const ROW = v.union([
  v.object({ ...ROW_FIELDS, value: v.string() }),
  v.pipe(
    v.object({ ...ROW_FIELDS, base64: v.pipe(v.string(), v.check(isBase64)) }),
    v.transform(({ base64, ...row }) => ({ ...row, value: valueInDocument({ base64 }) })),
  ),
]);

const ANSWER = v.object({
  /** The end of the primary's log when it read the rows. */
  end: v.object({ lsn: WHOLE_NUMBER, chain: WHOLE_NUMBER }),
  /** The answer covers this many of the request's first keys. */
  keyCount: WHOLE_NUMBER,
  rows: v.array(ROW),
  /** The epoch of `end`. A node states it only if it vouches for its rows. */
  epochId: v.optional(ID),
});

const SOUNDNESS = v.object({
  /** True if the node knows of no damage in its table. */
  isSound: v.boolean(),
});

export interface SharedRows {
  readonly rows: readonly KeyedRow[];
  /** The positions of the primary's log at which the pages of rows were read. */
  readonly readAt: readonly LogPoint[];
}

type RowsRequest = v.InferOutput<typeof REQUEST>;
export type RowsAnswer = v.InferOutput<typeof ANSWER>;
export type Soundness = v.InferOutput<typeof SOUNDNESS>;

/**
 * Asks the node at `url` whether its table is sound.
 * @throws ShiplogError, TransportError.
 */
export async function askSoundness(calls: PeerCalls, url: string): Promise<Soundness> {
  const answer = validated(SOUNDNESS, await calls.ask(url, ROWS_PATH, SOUNDNESS_QUESTION, ANSWER_MS_MAX));
  if (answer === undefined) {
    throw new ShiplogError('peer-protocol', 'the peer did not say whether it is sound');
  }
  return answer;
}

/**
 * Sends one request. Its answer covers at least the first key.
 * @throws ShiplogError, TransportError.
 */
export async function askForRows(calls: PeerCalls, url: string, request: RowsRequest): Promise<RowsAnswer> {
  return checkedAnswer(await calls.ask(url, ROWS_PATH, request, ANSWER_MS_MAX, ANSWER_BYTES_MAX), request);
}

/**
 * Asks the node at `url` for the rows that `keys` have had since `forkLsn` or earlier.
 * @throws ShiplogError `value-too-large` if the rows don't fit into memory, or the peer's refusal.
 * @throws TransportError, or the signal's reason.
 */
export async function fetchSharedRows(
  calls: PeerCalls,
  url: string,
  { keys, forkLsn }: { readonly keys: readonly string[]; readonly forkLsn: number },
  signal: AbortSignal,
): Promise<SharedRows> {
  const rows: KeyedRow[] = [];
  const readAt: LogPoint[] = [];
  let characters = 0;
  let doneCount = 0;
  do {
    const request = { forkLsn, keys: pageOf(keys, doneCount) };
    const answer = await unlessAborted(askForRows(calls, url, request), signal);
    signal.throwIfAborted();
    assert(answer !== undefined, 'only an abort ends the wait without an answer');
    for (const row of answer.rows) characters += row.key.length + row.value.length;
    if (characters > ROW_CHARACTERS_MAX) {
      throw new ShiplogError('value-too-large', "the rows of the tail's keys are too large for memory");
    }
    rows.push(...answer.rows);
    readAt.push(answer.end);
    doneCount += answer.keyCount;
  } while (doneCount < keys.length);
  return { rows, readAt };
}

function pageOf(keys: readonly string[], start: number): string[] {
  const page: string[] = [];
  let characters = 0;
  for (const key of keys.slice(start, start + PAGE_KEYS_MAX)) {
    page.push(key);
    characters += key.length;
    if (characters >= PAGE_CHARACTERS) break;
  }
  return page;
}

function checkedAnswer(content: unknown, { forkLsn, keys }: RowsRequest): RowsAnswer {
  const answer = validated(ANSWER, content);
  const unanswered = new Set(keys.slice(0, answer?.keyCount));
  const isValid =
    answer !== undefined &&
    answer.keyCount >= Math.min(1, keys.length) &&
    answer.keyCount <= keys.length &&
    answer.rows.every(({ key, lsn }) => lsn <= forkLsn && unanswered.delete(key));
  if (!isValid) throw new ShiplogError('peer-protocol', 'the peer sent other rows than it was asked for');
  return answer;
}

/** The answer is also a valid one to a request for rows, because a rewind's tail may have no keys. */
function soundnessAnswer({ wal, tableHealth }: Engine): Soundness & RowsAnswer {
  const epochId = tableHealth.distrust === undefined ? wal.history.current?.id : undefined;
  return { end: wal.end, keyCount: 0, rows: [], epochId, isSound: tableHealth.finding?.isSound !== false };
}

/** Serves `POST /peer/rows`. */
export class SharedRowsRoute {
  readonly #readableEngine: () => Engine;
  /** Each controller drops the connection of an answer that is still being sent. The oldest comes first. */
  readonly #unread = new Set<AbortController>();

  constructor(readableEngine: () => Engine) {
    this.#readableEngine = readableEngine;
  }

  async serve(request: TransportRequest): Promise<TransportResponse> {
    const asked = validated(REQUEST, await readPeerCall(request));
    if (asked === undefined) {
      throw new ShiplogError(
        'bad-request',
        `a request for rows names an LSN and up to ${PAGE_KEYS_MAX} keys`,
      );
    }
    return asked.keys.length === 0 ? this.#serveSoundness() : this.#serveRows(asked);
  }

  #serveSoundness(): TransportResponse {
    return this.#tracked(peerAnswer(soundnessAnswer(this.#readableEngine())));
  }

  async #serveRows(asked: RowsRequest): Promise<TransportResponse> {
    await this.#readableEngine().prefetchFromDisk(asked.keys);
    const engine = this.#readableEngine();
    const rows: v.InferInput<typeof ROW>[] = [];
    let keyCount = 0;
    let characters = 0;
    for (const key of asked.keys) {
      keyCount += 1;
      const row = engine.table.storedRow(key);
      if (row === undefined || row.lsn > asked.forkLsn) continue;
      rows.push({ key, ...valueDocumentOf(row.value), lsn: row.lsn, expiresAtMs: row.expiresAtMs });
      characters += key.length + row.value.length;
      if (characters >= PAGE_CHARACTERS) break;
    }
    return this.#tracked(peerAnswer({ ...soundnessAnswer(engine), keyCount, rows }));
  }

  /** Drops the oldest unread answer if there are too many. A peer that never reads would fill the memory. */
  #tracked(response: TransportResponse): TransportResponse {
    const unread = this.#unread;
    const dropping = new AbortController();
    unread.add(dropping);
    if (unread.size > UNREAD_ANSWERS_MAX) {
      const oldest = unread.values().next().value!;
      unread.delete(oldest);
      oldest.abort(new Error('the peer has not read its rows'));
    }
    async function* body(): AsyncGenerator<Uint8Array> {
      try {
        yield* response.body;
      } finally {
        unread.delete(dropping);
      }
    }
    return { ...response, body: body(), abort: dropping.signal };
  }
}
