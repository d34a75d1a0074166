import { expect } from 'chai';
import { Wire } from '../../redis/wire.ts';
import type { Application } from './mixed-site.ts';
import { describeUpgrade } from './rolling-upgrade.ts';

const SCRIPT = `local n = redis.call('HGET', KEYS[1], 'n') + 1
  redis.call('HSET', KEYS[1], 'n', n)
  return n`;
/** Both commands count on one field, and return the new count. */
const COMMANDS = [
  ['hincrby', 'shared', 'n', '1'],
  ['eval', SCRIPT, '1', 'shared'],
];

/** Its callers count without a pause. They wait while their gateway is replaced. */
class CountingApplication implements Application {
  readonly replies: string[] = [];
  readonly #port: number;
  #callers: Promise<void>[] = [];
  #isCounting = false;

  constructor(port: number) {
    this.#port = port;
    this.#start();
  }

  get progress(): number {
    return this.replies.length;
  }

  async during(replaceGateway: () => Promise<void>): Promise<void> {
    await this.stop();
    await replaceGateway();
    this.#start();
  }

  async stop(): Promise<void> {
    this.#isCounting = false;
    await Promise.all(this.#callers);
  }

  #start(): void {
    this.#isCounting = true;
    this.#callers = COMMANDS.map(async (words) => {
      using wire = new Wire(this.#port);
      await wire.call('hsetnx', 'shared', 'n', '0');
      while (this.#isCounting) this.replies.push(await wire.call(...words));
    });
  }
}

describeUpgrade({
  orders: [
    ['replica', 'primary', 'gateways'],
    ['gateways', 'primary', 'replica'],
  ],
  fixture: 'v0.20/stopped',
  promise: 'gives each count of a shared key once',
  progressPerStep: 30,
  startApplication: (port) => new CountingApplication(port),
  async judge(applications) {
    await Promise.all(applications.map((application) => application.stop()));
    const replies = applications.flatMap((application) => application.replies);
    expect(replies.filter((reply) => !reply.startsWith(':'))).to.deep.equal([]);
    const counts = replies.map((reply) => Number(reply.slice(1))).toSorted((a, b) => a - b);
    expect(counts.find((count, index) => count !== index + 1)).to.equal(undefined);
  },
});
