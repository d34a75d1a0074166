/**
 * A survey is a query that one gateway broadcasts to all others, for PUBSUB and CLIENT LIST. Questions and
 * answers travel through the cluster's log like pub/sub messages, under one key that every gateway watches.
 *
 * No list of gateways is stored. A new gateway broadcasts an empty question, so that it and the others
 * discover each other. Every gateway sees all answers, and forgets any gateway that fails to answer.
 */
import * as v from 'valibot';
import { Broadcast } from '../../../base/async/broadcast.ts';
import { messageOf } from '../../../base/errors.ts';
import { validated } from '../../../base/schema.ts';
import { type CallOptions, isShiplogError } from '../../../client/index.ts';
import { type Random, randomId } from '../../../env/random.ts';
import { type Clock, sleep } from '../../../env/time/clock.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { passingOperations } from '../store/channels.ts';
import type { Cluster } from '../store/cluster.ts';
import { MessageWatch } from './message-watch.ts';
import type { WatchClient } from '../../client/watch-client.ts';

export interface SurveyDependencies {
  readonly clock: Clock;
  readonly random: Random;
  readonly watchClient: WatchClient;
  readonly cluster: Cluster;
  /** Returns this gateway's answer, which is empty for an unknown question. */
  readonly answer: (question: Argv) => Argv;
  readonly warn: (message: string) => void;
  /** Aborts when the gateway closes. */
  readonly closed: AbortSignal;
}

const NOTICE = v.object({
  kind: v.picklist(['question', 'answer']),
  surveyId: v.string(),
  gatewayId: v.string(),
  words: v.pipe(v.array(v.string()), v.readonly()),
});

type Notice = v.InferOutput<typeof NOTICE>;

interface OwnSurvey {
  readonly answers: Argv[];
  isComplete: boolean;
}

/** A gateway that has not answered within this time is taken to have stopped. */
const ANSWER_MS = 2_000;
/** How long a new gateway collects answers to discover the others. */
const INTRODUCTION_MS = 500;
const RETRY_MS = 2_000;

export class Surveys {
  readonly #dependencies: SurveyDependencies;
  readonly #gatewayId: string;
  readonly #otherIds = new Set<string>();
  /** For each open survey, the gateways that have not answered. */
  readonly #awaitedIds = new Map<string, Set<string>>();
  readonly #own = new Map<string, OwnSurvey>();
  readonly #changed = new Broadcast();
  #phase: 'idle' | 'joining' | 'joined' | 'refused' = 'idle';
  #membership = new AbortController();

  constructor(dependencies: SurveyDependencies) {
    this.#dependencies = dependencies;
    this.#gatewayId = randomId(dependencies.random);
    dependencies.closed.addEventListener('abort', () => this.#membership.abort());
  }

  /** Announces this gateway, and starts answering surveys. */
  join(): void {
    if (this.#phase === 'idle') this.#start();
  }

  /** Reconnects and announces this gateway again. Call this when the URLs or the token may have changed. */
  rejoin(): void {
    if (this.#phase !== 'idle') this.#start();
  }

  /** Returns the answers of all live gateways, this one's first. */
  async ask(question: Argv, options: CallOptions): Promise<Argv[]> {
    const { cluster, answer, warn } = this.#dependencies;
    this.join();
    if (this.#phase !== 'refused') await cluster.writes.check();
    while (this.#phase === 'joining') await this.#changed.next(options.signal);
    if (this.#phase === 'refused') {
      const { prefix } = cluster.channels.layout;
      warn(`PUBSUB and CLIENT LIST cover only this gateway, because its token may not write under ${prefix}`);
      return [answer(question)];
    }
    const surveyId = randomId(this.#dependencies.random);
    const survey: OwnSurvey = { answers: [], isComplete: false };
    this.#own.set(surveyId, survey);
    try {
      await this.#send({ kind: 'question', surveyId, words: question }, options);
      while (!survey.isComplete) await this.#changed.next(options.signal);
      return [answer(question), ...survey.answers];
    } finally {
      this.#own.delete(surveyId);
    }
  }

  #start(delayMs = 0): void {
    this.#membership.abort();
    if (this.#dependencies.closed.aborted) return;
    this.#membership = new AbortController();
    const { signal } = this.#membership;
    this.#phase = 'joining';
    this.#introduce(delayMs, signal).then(
      () => this.#enter('joined'),
      (error: unknown) => {
        if (signal.aborted) return;
        if (!isShiplogError(error) || error.status !== 403) return this.#start(RETRY_MS);
        this.#membership.abort();
        this.#enter('refused');
      },
    );
  }

  #enter(phase: 'joined' | 'refused'): void {
    this.#phase = phase;
    this.#changed.fire();
  }

  async #introduce(delayMs: number, signal: AbortSignal): Promise<void> {
    const { clock, random, watchClient, cluster } = this.#dependencies;
    if (delayMs > 0) await sleep(clock, delayMs, signal);
    const watch = new MessageWatch({
      client: watchClient,
      clock,
      channels: { kind: 'key', text: cluster.channels.layout.surveyKey },
      onMessage: (_key, value) => this.#receive(value),
      onLoss: () => this.#start(RETRY_MS),
    });
    signal.addEventListener('abort', () => watch.stop());
    await watch.started;
    await this.#send({ kind: 'question', surveyId: randomId(random), words: [] }, { signal });
    await sleep(clock, INTRODUCTION_MS, signal);
  }

  /** Notices need no ordering, so they use the watch client, where they can't delay or fail commands. */
  async #send(notice: Omit<Notice, 'gatewayId'>, options: CallOptions): Promise<void> {
    const { cluster, watchClient } = this.#dependencies;
    const value = JSON.stringify({ ...notice, gatewayId: this.#gatewayId });
    await watchClient.batch(passingOperations({ key: cluster.channels.layout.surveyKey, value }), options);
  }

  #receive(value: Uint8Array): void {
    const notice = noticeIn(value);
    if (notice === undefined) return;
    const { kind, surveyId, gatewayId, words } = notice;
    const isOwn = gatewayId === this.#gatewayId;
    if (!isOwn) this.#otherIds.add(gatewayId);
    if (kind === 'question') this.#open(surveyId);
    if (kind === 'question' && !isOwn) this.#answer(surveyId, words);
    if (kind === 'answer') this.#own.get(surveyId)?.answers.push(words);
    const awaitedIds = this.#awaitedIds.get(surveyId);
    awaitedIds?.delete(gatewayId);
    if (awaitedIds?.size === 0) this.#complete(surveyId);
  }

  #open(surveyId: string): void {
    this.#awaitedIds.set(surveyId, new Set(this.#otherIds));
    this.#dependencies.clock.setTimer(ANSWER_MS, () => this.#complete(surveyId));
  }

  #answer(surveyId: string, question: Argv): void {
    const { answer, warn, closed } = this.#dependencies;
    const sending = async (): Promise<void> =>
      this.#send({ kind: 'answer', surveyId, words: answer(question) }, { signal: closed });
    sending().catch((error: unknown) => {
      if (!closed.aborted) warn(`can't answer another gateway's question: ${messageOf(error)}`);
    });
  }

  #complete(surveyId: string): void {
    for (const silentId of this.#awaitedIds.get(surveyId) ?? []) this.#otherIds.delete(silentId);
    this.#awaitedIds.delete(surveyId);
    const survey = this.#own.get(surveyId);
    if (survey === undefined) return;
    survey.isComplete = true;
    this.#changed.fire();
  }
}

function noticeIn(value: Uint8Array): Notice | undefined {
  try {
    return validated(NOTICE, JSON.parse(Buffer.from(value).toString()));
  } catch {
    return undefined;
  }
}
