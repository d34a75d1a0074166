/**
 * Sends one request until a node responds with success or a permanent error, or until the deadline.
 *
 * If a node stays silent, the next attempt starts, and the silent attempt keeps running beside it. The first
 * successful response wins. So a dead node costs little time, and a slow node still gets the whole deadline.
 * All attempts of a write carry the same idempotency key, so the write happens at most once.
 */
import { CodedError, isShiplogError } from '../../base/coded-error.ts';
import type { CallRequest } from '../calls/calls.ts';
import { foreignPosition, outcomeUnknown } from '../errors.ts';
import type { Channel } from '../request/channel.ts';
import { connectionFailureOf } from '../request/connection-failure.ts';
import { Exchange } from '../request/exchange.ts';
import { WriteOutcome } from '../request/outcome.ts';
import { withoutSecrets } from '../request/secrets.ts';
import { Countdown } from '../time/countdown.ts';
import type { Deadline } from '../time/deadline.ts';
import type { ClusterIdentity } from './cluster-identity.ts';
import type { NodeSelector } from './node-selector.ts';
import { decideRetry, reportedErrorOf } from './retry-policy.ts';
import type { TokenSource } from './token-source.ts';

/** The dependencies of a client that all its requests share. */
export interface RequestContext {
  readonly channel: Channel;
  readonly selector: NodeSelector;
  readonly tokens: TokenSource;
  readonly identity: ClusterIdentity;
}

interface GracefulRequest extends CallRequest {
  /** The attempts that are running go on for this long after the deadline's signal has aborted. */
  readonly abortGraceMs?: number;
}

/** Reads a response of any status. The function returns the call's result, or throws the node's error. */
export type ReadResponse<Result> = (exchange: Exchange) => Promise<Result>;

interface Attempt {
  /** The URL at which the attempt started, before any redirect. */
  readonly url: string;
  readonly token: string | undefined;
  readonly exchange: Exchange;
  readonly startedMs: number;
}

/** The next attempt starts if a node sends no headers for this long. The time doubles with each silence. */
const FIRST_SILENCE_MS = 2_000;
/** An attempt fails if the response's body stalls for this long. */
const BODY_IDLE_MS = 5_000;
/**
 * The assumed upload speed, because `fetch` reports no progress. The next attempt waits for the estimated
 * upload time too, so that two uploads of one body do not compete.
 */
const UPLOAD_CHARACTERS_PER_MS = 500;
/** Each time all nodes have been tried, the request pauses for about this long per attempt made so far. */
const PAUSE_STEP_MS = 20;
const PAUSE_MS_MAX = 500;
/** With less time left, a retry would be cut off at once, and leave the outcome of a write unknown. */
const ATTEMPT_MS_MIN = 10;
const TLS_PROBE_MS = 1_000;

export class RetriedRequest<Result> {
  readonly #context: RequestContext;
  readonly #request: GracefulRequest;
  readonly #isWrite: boolean;
  readonly #deadline: Deadline;
  readonly #read: ReadResponse<Result>;
  readonly #nextAttempt: Countdown;
  readonly #outcome: WriteOutcome;
  readonly #running = new Set<Attempt>();
  readonly #skippedUrls = new Set<string>();
  #abortGrace: Countdown | undefined;
  #latest: Attempt | undefined;
  #attemptCount = 0;
  #silenceMs = FIRST_SILENCE_MS;
  /** The latest failure that was worth a retry. The call reports this error at its deadline. */
  #lastError: unknown;
  #resolve!: (result: Result) => void;
  #reject!: (error: unknown) => void;

  constructor(
    context: RequestContext,
    request: GracefulRequest,
    deadline: Deadline,
    read: ReadResponse<Result>,
    outcome = new WriteOutcome(),
  ) {
    this.#outcome = outcome;
    this.#context = context;
    this.#request = request;
    this.#isWrite = request.isWrite === true;
    this.#deadline = deadline;
    this.#read = read;
    this.#nextAttempt = new Countdown(context.channel.timers, () => void this.#onWaitOver());
  }

  /** Whether a node may yet execute an attempt of this write, although `run` has ended. */
  get mayStillHappen(): boolean {
    return this.#outcome.mayStillHappen;
  }

  /** Returns a request that goes on with further headers, and knows the attempts so far. */
  repeatedWith(headers: Readonly<Record<string, string>>): RetriedRequest<Result> {
    const request = { ...this.#request, headers: { ...this.#request.headers, ...headers } };
    return new RetriedRequest(this.#context, request, this.#deadline, this.#read, this.#outcome);
  }

  /**
   * Returns the result of the first successful attempt.
   * @throws the signal's reason if it aborts, OutcomeUnknown if a write may have happened, and otherwise the
   *   last attempt's error.
   */
  run(): Promise<Result> {
    const removeListener = this.#deadline.onEnd(() => this.#onDeadline());
    const result = new Promise<Result>((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
      if (this.#deadline.isOver) return this.#onDeadline();
      if (this.#context.identity.isInDoubt) this.#failIfForeign();
      this.#startAttempt();
    });
    result.then(removeListener, removeListener);
    return result;
  }

  /**
   * Starts the next attempt, unless a live primary would execute it beside the silent one. Two attempts of a
   * range delete would share the keys, and each would count only its own part.
   */
  async #onWaitOver(): Promise<void> {
    const silent = this.#latest;
    if (this.#request.ignoresIdempotencyKey && silent !== undefined && this.#running.has(silent)) {
      const isPrimary = await this.#context.selector.isPrimary(silent.exchange.url);
      if (!this.#running.has(silent)) return;
      if (isPrimary) return this.#nextAttempt.start(this.#silenceMs);
    }
    this.#startAttempt();
  }

  #startAttempt(): void {
    if (this.#latest !== undefined && this.#running.has(this.#latest)) {
      // The latest attempt has stayed silent, so switch to another node.
      this.#context.selector.leave(this.#latest.url, this.#isWrite);
      this.#silenceMs *= 2;
      this.#failIfForeign();
    }
    this.#runAttempt().catch((error: unknown) => this.#fail(error));
  }

  /** Ends a read that waits for a position of another cluster. The attempts go on while the nodes are asked. */
  #failIfForeign(): void {
    const min = this.#request.headers?.['shiplog-min-position'];
    if (min === undefined) return;
    void this.#context.identity.isForeign(min).then((isForeign) => {
      if (isForeign) this.#fail(foreignPosition(min));
    });
  }

  async #runAttempt(): Promise<void> {
    const { channel, selector, tokens } = this.#context;
    const url = this.#chooseUrl();
    const token = tokens.current();
    const idleMs = Math.max(BODY_IDLE_MS, this.#silenceMs);
    const signal = this.#request.abortGraceMs ? undefined : this.#deadline.signal;
    const exchange = new Exchange(channel, url, { token, idleMs, signal });
    const attempt = { url, token, exchange, startedMs: channel.timers.monotonicMs() };
    const waitMs = this.#waitMsFor(url);
    this.#latest = attempt;
    this.#attemptCount += 1;
    this.#running.add(attempt);
    if (this.#isWrite) this.#outcome.noteSent(attempt);
    this.#nextAttempt.start(waitMs + (this.#request.body?.length ?? 0) / UPLOAD_CHARACTERS_PER_MS);
    try {
      await exchange.send(this.#request);
      if (!this.#running.has(attempt)) return;
      selector.noteIsolation(url, exchange.headers.get('shiplog-step') === 'alone');
      if (exchange.status === 200) this.#noteWinner(attempt);
      const result = await this.#read(exchange);
      if (!this.#running.delete(attempt)) return;
      selector.confirm(url);
      this.#outcome.noteAnswer(attempt);
      if (this.#isWrite && exchange.url !== url) selector.notePrimary(exchange.url);
      else if (this.#isWrite) selector.noteTakesWrites(url);
      this.#noteWinner(attempt);
      this.#resolve(result);
    } catch (error) {
      if (this.#running.has(attempt)) await this.#onFailure(attempt, error);
    }
  }

  /**
   * Returns the URL for the next attempt. A node that has recently ignored this request is the last choice:
   * while a replica takes over from a frozen primary, the request has to keep trying that replica.
   */
  #chooseUrl(): string {
    const { channel, selector } = this.#context;
    const preferred = selector.urlFor(this.#isWrite, this.#request.headers?.['shiplog-min-position']);
    if (this.#running.size === 0 && !this.#skippedUrls.has(preferred)) return preferred;
    const start = Math.max(0, selector.urls.indexOf(preferred));
    const rotated = [preferred, ...selector.urls.slice(start), ...selector.urls.slice(0, start)];
    const usable = rotated.filter((url) => !this.#skippedUrls.has(url));
    const recentMs = channel.timers.monotonicMs() - this.#silenceMs;
    return usable.find((url) => !this.#isAwaiting(url, recentMs)) ?? usable[0]!;
  }

  /**
   * Returns how long an attempt at `url` runs before the next attempt starts. The wait is short if the node
   * has already ignored this request, and another node has not.
   */
  #waitMsFor(url: string): number {
    if (this.#running.size === 0 || !this.#isAwaiting(url)) return this.#silenceMs;
    const { urls } = this.#context.selector;
    const hasAlternative = urls.some((other) => !this.#skippedUrls.has(other) && !this.#isAwaiting(other));
    return hasAlternative ? PAUSE_MS_MAX : this.#silenceMs;
  }

  /** Returns whether an attempt at `url` is still running that started after `afterMs`. */
  #isAwaiting(url: string, afterMs = -Infinity): boolean {
    return [...this.#running].some((attempt) => attempt.url === url && attempt.startedMs > afterMs);
  }

  /** Aborts the other attempts, and directs later requests away from nodes that were asked first in vain. */
  #noteWinner(winner: Attempt): void {
    for (const { url, startedMs } of this.#running) {
      if (startedMs < winner.startedMs) this.#context.selector.noteOvertaken(url, winner.url);
    }
    this.#keepOnly(winner);
  }

  /** Aborts all running attempts except `winner`, and lets no further attempt start. */
  #keepOnly(winner: Attempt | undefined): void {
    this.#nextAttempt.stop();
    this.#abortGrace?.stop();
    this.#latest = winner;
    for (const attempt of this.#running) {
      if (attempt === winner) continue;
      this.#running.delete(attempt);
      attempt.exchange.abort(new Error('the call no longer needs this attempt'));
    }
  }

  async #onFailure(attempt: Attempt, failure: unknown): Promise<void> {
    const { selector, tokens } = this.#context;
    const { url } = attempt;
    const error = (await this.#wrongSchemeError(url, failure)) ?? failure;
    this.#outcome.noteFailure(attempt, error);
    const isUnauthorized = isShiplogError(error, 'token-required');
    if (isUnauthorized) await tokens.reload();
    // The call may have ended while this method was waiting.
    if (!this.#running.delete(attempt)) return;

    const decision =
      isUnauthorized && tokens.current() !== attempt.token
        ? 'retry'
        : decideRetry({
            error,
            isWrite: this.#isWrite,
            isUrlConfirmed: selector.isConfirmed(url),
            mayLackRoute: this.#request.mayLackRoute,
          });
    const reported = reportedErrorOf(error, decision);
    if (decision === 'fail') return this.#fail(reported);
    selector.leave(url, this.#isWrite);
    if (decision === 'skip-url') this.#skippedUrls.add(url);
    else this.#lastError = reported;
    if (selector.urls.every((each) => this.#skippedUrls.has(each))) return this.#fail(reported);
    if (attempt === this.#latest || this.#abortGrace !== undefined) this.#scheduleRetry();
  }

  /** Returns an error that explains the mistake, if the attempt has sent plain HTTP to a TLS port. */
  async #wrongSchemeError(url: string, failure: unknown): Promise<CodedError | undefined> {
    const { channel, selector } = this.#context;
    const isSuspect = !selector.isConfirmed(url) && connectionFailureOf(failure) === 'closed';
    const speaksTls = isShiplogError(failure)
      ? failure.extra['expectsTls'] === true
      : isSuspect && (await expectsTls(channel, url));
    if (!speaksTls) return undefined;
    const message = `${withoutSecrets(url)} speaks TLS, so its URL begins with https://`;
    return new CodedError('bad-config', message, { cause: failure });
  }

  /** Starts the next attempt at once, or after a pause if every node has been tried. */
  #scheduleRetry(): void {
    const isRoundOver = this.#attemptCount % this.#context.selector.urls.length === 0;
    const meanPauseMs = isRoundOver ? Math.min(PAUSE_MS_MAX, PAUSE_STEP_MS * this.#attemptCount) : 0;
    const pauseMs = meanPauseMs * (0.5 + Math.random());
    this.#nextAttempt.stop();
    if (pauseMs + ATTEMPT_MS_MIN >= this.#deadline.leftMs) {
      if (this.#running.size === 0) this.#onDeadline();
    } else if (pauseMs === 0) {
      this.#startAttempt();
    } else {
      this.#nextAttempt.start(pauseMs);
    }
  }

  #onDeadline(): void {
    const { signal, timeoutMs } = this.#deadline;
    // A read with a short deadline never gets to its second attempt, so the next read has to ask.
    if (!this.#isWrite && this.#running.size > 0) this.#context.identity.isInDoubt = true;
    if (signal?.aborted === true) return this.#onAbort(signal);
    const url = withoutSecrets(this.#latest?.url ?? this.#context.selector.urlFor(this.#isWrite));
    this.#fail(this.#lastError ?? this.#deadline.errorOf(`no answer from ${url} within ${timeoutMs} ms`));
  }

  #onAbort(signal: AbortSignal): void {
    const { abortGraceMs = 0 } = this.#request;
    const giveUp = (): void => {
      this.#keepOnly(undefined);
      this.#reject(signal.reason);
    };
    if (abortGraceMs === 0 || this.#running.size === 0) return giveUp();
    this.#nextAttempt.stop();
    this.#abortGrace = new Countdown(this.#context.channel.timers, giveUp);
    this.#abortGrace.start(abortGraceMs);
  }

  #fail(error: unknown): void {
    this.#keepOnly(undefined);
    if (!this.#outcome.mayHaveHappened) return this.#reject(error);
    const reason = error instanceof Error ? error.message : String(error);
    this.#reject(outcomeUnknown(`the write may have happened: ${reason}`, error));
  }
}

/**
 * Returns whether the server at an http:// URL speaks TLS, by trying a handshake. The probe sends no token.
 *
 * Many servers with TLS close a plain connection without a response. That looks just like a node
 * that has executed a write and then crashed.
 */
async function expectsTls(channel: Channel, url: string): Promise<boolean> {
  const { protocol, hostname, port } = new URL(url);
  if (protocol !== 'http:') return false;
  const secureUrl = `https://${hostname}:${port || 80}`;
  const exchange = new Exchange(channel, secureUrl, { totalMs: TLS_PROBE_MS, refusesRedirects: true });
  try {
    await exchange.send({ method: 'HEAD', target: '/healthz' });
    await exchange.text();
    return true;
  } catch (error) {
    return connectionFailureOf(error) === 'certificate';
  }
}
