import { Queue, Worker } from 'bullmq';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { eventually, pause } from '../../support/cluster.ts';
import type { Application } from './mixed-site.ts';
import { describeUpgrade } from './rolling-upgrade.ts';

const SEND_PAUSE_MS = 200;
/** A worker is busy for this long, so that the workers of the other gateways get jobs too. */
const JOB_MS = 150;
const DRAIN_MS_MAX = 60_000;

/** Sends and runs jobs on a plain list and with BullMQ. Its clients reconnect by themselves when their gateway is replaced. */
class QueueApplication implements Application {
  readonly sentIds: string[] = [];
  readonly doneIds = { list: [] as string[], bullMq: [] as string[] };
  readonly errors: unknown[] = [];
  readonly #listSender: Redis;
  readonly #listWorker: Redis;
  readonly #queue: Queue;
  readonly #worker: Worker;
  readonly #sending: Promise<unknown>;
  #isSending = true;

  constructor(port: number) {
    const connection = { host: '127.0.0.1', port, maxRetriesPerRequest: null };
    // Each client reports the connections that are refused while its gateway restarts.
    const noteErrorReply = (error: Error): void => {
      if (error.name === 'ReplyError') this.errors.push(error);
    };
    this.#listSender = new Redis(connection).on('error', noteErrorReply);
    this.#listWorker = new Redis(connection).on('error', noteErrorReply);
    this.#queue = new Queue('reports', { connection }).on('error', noteErrorReply);
    this.#worker = new Worker('reports', ({ name }) => this.#run('bullMq', name), { connection });
    this.#worker.on('error', noteErrorReply);
    this.#sending = this.#send(port).catch((error: unknown) => this.errors.push(error));
    this.#takeFromList().catch((error: unknown) => this.errors.push(error));
  }

  get progress(): number {
    return Math.min(this.doneIds.list.length, this.doneIds.bullMq.length);
  }

  during(replaceGateway: () => Promise<void>): Promise<void> {
    return replaceGateway();
  }

  async stopSending(): Promise<void> {
    this.#isSending = false;
    await this.#sending;
  }

  async stop(): Promise<void> {
    this.#isSending = false;
    this.#listSender.disconnect();
    this.#listWorker.disconnect();
    await Promise.all([this.#worker.close(true), this.#queue.close()]);
  }

  async #send(port: number): Promise<void> {
    while (this.#isSending) {
      const number = this.sentIds.length;
      const [listId, bullMqId] = [`list-${port}-${number}`, `bullmq-${port}-${number}`];
      await this.#listSender.lpush('jobs', listId);
      await this.#queue.add(bullMqId, {});
      this.sentIds.push(listId, bullMqId);
      await pause(SEND_PAUSE_MS);
    }
  }

  async #takeFromList(): Promise<never> {
    for (;;) {
      const [, id] = (await this.#listWorker.brpop('jobs', 0))!;
      await this.#run('list', id);
    }
  }

  async #run(kind: 'list' | 'bullMq', id: string): Promise<void> {
    this.doneIds[kind].push(id);
    await pause(JOB_MS);
  }
}

describeUpgrade({
  orders: [['replica', 'primary', 'gateways']],
  promise: 'runs each job once',
  progressPerStep: 3,
  startApplication: (port) => new QueueApplication(port),
  async judge(applications) {
    await Promise.all(applications.map((application) => application.stopSending()));
    const sentIds = applications.flatMap((application) => application.sentIds);
    const allDoneIds = (): string[] => applications.flatMap(({ doneIds }) => Object.values(doneIds).flat());
    await eventually(() => new Set(allDoneIds()).size >= sentIds.length, DRAIN_MS_MAX);
    expect(applications.flatMap(({ errors }) => errors)).to.deep.equal([]);
    expect(allDoneIds().sort()).to.deep.equal(sentIds.sort());
  },
});
