/** A worker that reads new entries, claims idle ones, and often crashes. It comes back under a new name. */
import { setTimeout as sleep } from 'node:timers/promises';

import { type Redis, ReplyError } from 'ioredis';

import type { SeededRandom } from '../../../../support/seeded-random.ts';
import { outcomeOfError } from '../callers.ts';
import { type Gateway, connectOnce } from '../gateways.ts';
import { CLUSTER_FAILURE } from '../pages/ledger-client.ts';
import type { Ack, Delivery } from './group-check.ts';

export const GROUP_DATABASE = 12;
export const GROUP = 'workers';
/** This is below the longest work, so consumers also claim entries whose XACK is about to come. */
const IDLE_MS_MIN = 200;
const WORK_MS_MAX = 300;
const BLOCK_MS = 500;
const CLAIM_SHARE = 0.4;
/** A consumer crashes in this share of its calls, and again with this share of its entries in hand. */
const CRASH_SHARE = 0.15;

export type EntryReply = [id: string, fields: [name: string, job: string]];

export interface GroupConsumerOptions {
  readonly gateway: Gateway;
  readonly key: string;
  readonly random: SeededRandom;
  readonly complain: (detail: string) => void;
}

export class GroupConsumer {
  readonly deliveries: Delivery[] = [];
  readonly acks: Ack[] = [];
  readonly #options: GroupConsumerOptions;
  readonly #running: Promise<void>;
  #isStopping = false;

  /** Starts the work. */
  constructor(options: GroupConsumerOptions) {
    this.#options = options;
    this.#running = this.#run().catch((error: unknown) => options.complain(String(error)));
  }

  /** Resolves when each call of the consumer is in its records. */
  stop(): Promise<void> {
    this.#isStopping = true;
    return this.#running;
  }

  async #run(): Promise<void> {
    const { gateway } = this.#options;
    for (let life = 1; !this.#isStopping; life += 1) {
      const redis = await connectOnce(gateway, GROUP_DATABASE);
      try {
        let isAlive = true;
        while (isAlive && !this.#isStopping) isAlive = await this.#work(redis, `${gateway.name}-${life}`);
      } finally {
        redis.disconnect();
      }
    }
  }

  /** Returns false if the consumer crashes. */
  async #work(redis: Redis, name: string): Promise<boolean> {
    const { random } = this.#options;
    const taking = this.#take(redis, name);
    if (random.chance(CRASH_SHARE)) {
      // The crash closes the connection, which is the only excuse for a call without a reply.
      taking.catch((error: unknown) => error instanceof ReplyError && this.#options.complain(String(error)));
      await sleep(random.below(BLOCK_MS));
      redis.stream.destroy();
      await Promise.allSettled([taking]);
      return false;
    }
    for (const [id] of await taking) {
      await sleep(random.below(WORK_MS_MAX));
      if (random.chance(CRASH_SHARE)) return false;
      const outcome = await redis.xack(this.#options.key, GROUP, id).then(
        () => 'acknowledged' as const,
        (error: Error) => outcomeOfError(clusterFailure(error).message),
      );
      this.acks.push({ id, outcome, answeredMs: performance.now() });
    }
    return true;
  }

  async #take(redis: Redis, name: string): Promise<readonly EntryReply[]> {
    const { key, random } = this.#options;
    const isClaim = random.chance(CLAIM_SHARE);
    const sentMs = performance.now();
    const asking = isClaim
      ? redis.xautoclaim(key, GROUP, name, IDLE_MS_MIN, '0', 'COUNT', 2).then((reply) => reply[1])
      : redis
          .xreadgroup('GROUP', GROUP, name, 'COUNT', 2, 'BLOCK', BLOCK_MS, 'STREAMS', key, '>')
          .then((reply) => (reply as [string, unknown][] | null)?.[0]![1]);
    const entries = ((await asking.catch((error: Error) => void clusterFailure(error))) ??
      []) as EntryReply[];
    for (const [id, [, job]] of entries) this.deliveries.push({ id, job, isClaim, sentMs });
    return entries;
  }
}

/** Returns an error that a fault excuses, and throws any other. */
function clusterFailure(error: Error): Error {
  if (error instanceof ReplyError && CLUSTER_FAILURE.test(error.message)) return error;
  throw error;
}
