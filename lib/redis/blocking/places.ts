/**
 * Keeps this gateway's places on the primary, all in one *session* of polls (protocol/line-document.ts).
 *
 * A session holds only while each of its polls gets an answer. After any failure the gateway opens another, and
 * presents its places again. It forgets no place that was sent before a primary has told the outcome.
 */
import { messageOf, refusalOf } from '../../base/errors.ts';
import { KIB } from '../../base/limits.ts';
import type { BorrowingClient } from '../../client/borrowing-client.ts';
import { sleep } from '../../env/time/clock.ts';
import { type Reply, isNil } from '../../evaluator/resp/reply.ts';
import { sizeOfWords } from '../../evaluator/resp/words.ts';
import {
  type LineAnswer,
  type LinePoll,
  POLL_PLACES_MAX,
  type PlaceDocument,
  type PlaceOutcome,
  emptyPoll,
} from '../../protocol/line-document.ts';
import type { RedisRequest } from '../../protocol/redis-document.ts';
import type { GroupParts } from '../transactions/group-parts.ts';
import { requestHeadOf } from '../transactions/primary-run.ts';
import type { TransactionQueue } from '../transactions/transaction-queue.ts';
import type { BlockedCommand } from './blocked-command.ts';

export interface PlaceParts extends GroupParts {
  readonly client: Pick<BorrowingClient, 'newPlaceId' | 'pollLine' | 'settlePlace'>;
  readonly queue: Pick<TransactionQueue, 'hasAbandoned'>;
  /** Aborts when the gateway closes. */
  readonly closed: AbortSignal;
}

/** After `empty`, the keys had nothing at the withdrawal. `lapsed` says nothing about them. After `declined`, look. */
export type PlaceEnd = { readonly reply: Reply } | 'empty' | 'lapsed' | 'declined';

/** What a place knows of the line that has taken it. */
export interface PlaceHolder {
  readonly startMs: number;
  /** Is called once, and never before `take` has returned. */
  readonly onEnd: (end: PlaceEnd) => void;
  /** Returns the number of waiters without a place for which this one stands. */
  readonly countCrowd: () => number;
}

interface Place extends PlaceHolder {
  readonly id: string;
  readonly takes: boolean;
  request?: RedisRequest;
  /** The number of sessions in which the place was sent. */
  sentCount: number;
  isWithdrawn: boolean;
}

interface Session {
  /** This is undefined until the primary has named the session. */
  readonly id: string | undefined;
  pollCount: number;
  unansweredCount: number;
}

/** The polls that wait for replicas may overlap with a held one. */
const UNANSWERED_MAX = 4;
const POLL_BYTES = 128 * KIB;
/** JSON may make a byte of a command seven times as long, and a poll still has to fit a request. */
const COMMAND_BYTES_MAX = 64 * KIB;
const RETRY_MS = 250;
/** No new place is taken for this long after a failed poll, and for `REST_MS` if the cluster offers this gateway none. */
const AFTER_FAILURE_MS = 1_000;
const REST_MS = 10_000;
/** The places are given up after this many polls have failed in a row although writes succeed, as behind a proxy. */
const LONE_FAILURES_MAX = 5;

export class Places {
  readonly #parts: PlaceParts;
  readonly #places = new Map<string, Place>();
  /** The places that the present session has not sent. */
  #unsent = new Set<Place>();
  #withdrawals: string[] = [];
  #session: Session = { id: undefined, pollCount: 0, unansweredCount: 0 };
  /** The first poll of the next session ends the one with this id. */
  #formerId = '';
  #restEndsMs = -Infinity;
  #loneFailureCount = 0;
  #isRecovering = false;
  #isPollDue = false;

  constructor(parts: PlaceParts) {
    this.#parts = parts;
  }

  /** Takes a place, and returns the function that withdraws it. */
  take(command: BlockedCommand, { startMs, onEnd, countCrowd }: PlaceHolder): () => void {
    const id = this.#parts.client.newPlaceId();
    const place: Place = {
      id,
      takes: command.takes,
      startMs,
      onEnd,
      countCrowd,
      sentCount: 0,
      isWithdrawn: false,
    };
    void this.#requestOf(command)
      .catch(() => undefined)
      .then((request) => {
        if (request === undefined) return onEnd('declined');
        place.request = request;
        this.#places.set(id, place);
        this.#unsent.add(place);
        this.#pollSoon();
      });
    return () => {
      place.isWithdrawn = true;
      if (!this.#places.has(id) || this.#unsent.has(place)) return;
      this.#withdrawals.push(id);
      this.#pollSoon();
    };
  }

  /** Call this just before the client gets other URLs. They may lead to another cluster, so the old places end at once. */
  leaveCluster(): void {
    const { id } = this.#session;
    if (id !== undefined && this.#places.size > 0) {
      this.#send(emptyPoll(id), this.#anyRequest).catch(() => {});
    }
    this.#restEndsMs = -Infinity;
    this.#beginSession(undefined);
  }

  /** Returns undefined if the command has to look by itself at the moment. */
  async #requestOf({
    words,
    keys,
    takes,
    database,
    version,
  }: BlockedCommand): Promise<RedisRequest | undefined> {
    const { clock, cluster, queue } = this.#parts;
    if (clock.monotonicMs() < this.#restEndsMs || sizeOfWords(words) > COMMAND_BYTES_MAX) return undefined;
    // Only a look waits for such a write, which must not overtake a pop of its client's next connection.
    if (takes && queue.hasAbandoned(database, keys)) return undefined;
    if (!(await cluster.primaryRoute.isOpen())) return undefined;
    const head = requestHeadOf(database, this.#parts, await cluster.allowsPages());
    const transaction = { commands: [words], watched: [], seed: 0, respVersion: version };
    return { ...head, role: 'worker', transactions: [transaction] };
  }

  /** A poll has the fields of a request, so that a node of any release can read it. */
  get #anyRequest(): RedisRequest {
    return this.#places.values().next().value!.request!;
  }

  #pollSoon(): void {
    if (this.#isPollDue) return;
    this.#isPollDue = true;
    this.#parts.clock.defer(() => {
      this.#isPollDue = false;
      const { id, unansweredCount } = this.#session;
      const hasNews = id !== undefined && this.#unsent.size + this.#withdrawals.length > 0;
      if (this.#places.size === 0 || this.#isRecovering || this.#parts.closed.aborted) return;
      if (unansweredCount === 0 || (hasNews && unansweredCount < UNANSWERED_MAX)) {
        void this.#poll(this.#session);
      }
    });
  }

  async #poll(session: Session): Promise<void> {
    const poll = session.id === undefined ? emptyPoll(this.#formerId) : this.#nextPoll(session.id);
    session.unansweredCount += 1;
    try {
      const answer = await this.#send(poll, this.#anyRequest);
      if (session !== this.#session) return;
      session.unansweredCount -= 1;
      this.#loneFailureCount = 0;
      if (answer === undefined) await this.#recover(() => this.#settleEach());
      else if (answer.session !== session.id) this.#beginSession(answer.session || undefined);
      else for (const [id, outcome] of answer.outcomes) this.#noteOutcome(id, outcome);
    } catch (error) {
      if (session === this.#session) await this.#recover(() => this.#noteFailure(error));
    }
    this.#pollSoon();
  }

  #nextPoll(session: string): LinePoll {
    const nowMs = this.#parts.clock.monotonicMs();
    const places: PlaceDocument[] = [];
    let bytes = 0;
    for (const place of this.#unsent) {
      if (places.length === POLL_PLACES_MAX || bytes > POLL_BYTES) break;
      const { id, startMs, sentCount, isWithdrawn } = place;
      const request = JSON.stringify(place.request);
      places.push({ id, request, waitedMs: Math.round(nowMs - startMs), isRepeated: sentCount > 0 });
      if (isWithdrawn) this.#withdrawals.push(id);
      bytes += request.length;
      place.sentCount += 1;
      this.#unsent.delete(place);
    }
    if (this.#unsent.size > 0) this.#pollSoon();
    const number = (this.#session.pollCount += 1);
    const crowds = [];
    for (const { id, countCrowd } of this.#places.values()) {
      const count = countCrowd();
      if (count > 0) crowds.push({ id, count });
    }
    return { session, number, places, withdrawals: this.#withdrawals.splice(0), crowds };
  }

  #send(line: LinePoll, request: RedisRequest): Promise<LineAnswer | undefined> {
    const { client, closed } = this.#parts;
    return client.pollLine(JSON.stringify({ ...request, transactions: [], line }), { signal: closed });
  }

  #beginSession(id: string | undefined): void {
    this.#formerId = this.#session.id ?? this.#formerId;
    this.#session = { id, pollCount: 0, unansweredCount: 0 };
    this.#unsent = new Set(this.#places.values());
    this.#withdrawals = [];
    this.#pollSoon();
  }

  #noteOutcome(id: string, outcome: PlaceOutcome): void {
    const place = this.#places.get(id);
    if (place === undefined) return;
    // A primary does not look at the keys for a place that it gets again only to withdraw it.
    if (outcome === null) return this.#end(place, place.sentCount > 1 ? 'lapsed' : 'empty');
    if ('results' in outcome) {
      const reply = outcome.results[0]![0]!;
      return this.#end(place, isNil(reply) ? 'lapsed' : { reply });
    }
    if (outcome.declined === 'closed') this.#rest(REST_MS);
    this.#end(place, 'declined');
  }

  #end(place: Place, end: PlaceEnd): void {
    this.#places.delete(place.id);
    this.#unsent.delete(place);
    place.onEnd(end);
  }

  #rest(durationMs: number): void {
    this.#restEndsMs = this.#parts.clock.monotonicMs() + durationMs;
  }

  /** Ends the session, and the places that can't have taken anything. No poll leaves during `work`. */
  async #recover(work: () => Promise<void>): Promise<void> {
    this.#isRecovering = true;
    this.#beginSession(undefined);
    for (const place of this.#places.values()) {
      if (place.sentCount === 0 || !place.takes) this.#end(place, 'declined');
    }
    await work();
    if (this.#places.size > 0) await sleep(this.#parts.clock, RETRY_MS);
    this.#isRecovering = false;
  }

  /** A primary of an earlier release knows no places, but it answers the request of each from its record. */
  async #settleEach(): Promise<void> {
    const { client, closed } = this.#parts;
    this.#rest(REST_MS);
    for (const { id, request, sentCount } of [...this.#places.values()]) {
      if (sentCount === 0) continue;
      const result = await client
        .settlePlace(id, JSON.stringify(request), { signal: closed })
        .catch(() => {});
      if (result !== undefined) this.#noteOutcome(id, result.answer);
    }
  }

  async #noteFailure(error: unknown): Promise<void> {
    this.#rest(refusalOf(error) === 'request' ? REST_MS : AFTER_FAILURE_MS);
    if (this.#places.size === 0) return;
    this.#loneFailureCount = (await this.#parts.cluster.takesWrites()) ? this.#loneFailureCount + 1 : 0;
    if (this.#loneFailureCount < LONE_FAILURES_MAX) return;
    this.#parts.warn(
      `blocked commands have lost their places, and maybe an element each: ${messageOf(error)}`,
    );
    for (const place of this.#places.values()) this.#end(place, 'declined');
  }
}
