/** Uses the ledgers and other keys of one database through one gateway, and judges every reply. */
import { type Redis, ReplyError } from 'ioredis';

import type { Finding } from '../../checks/history-check.ts';
import { outcomeOfError } from '../callers.ts';
import type { Gateway } from '../gateways.ts';
import type { Outcome } from '../key-check.ts';
import { HASH, SET } from '../data-types.ts';
import { type Members, readCollection } from '../read-back.ts';
import { type Ledger, TOGGLE_SCRIPT, flawOf } from './ledger.ts';
import type { Tally } from '../site/tally.ts';

/** A failure of the cluster has a code, such as `outcome-unknown`. A fault excuses no other error. */
export const CLUSTER_FAILURE = /^ERR (?!internal|damages-collection|quota-exceeded)[a-z-]+: /;
/** The count comes from the root, and the members come from the leaves. */
const COUNT_SCRIPT = `return {redis.call(ARGV[1], KEYS[1]), #redis.call(ARGV[2], KEYS[1], unpack(ARGV, 3))}`;

/** A call that has failed resolves with false or undefined. */
export class LedgerClient implements Disposable {
  readonly gatewayName: string;
  readonly #redis: Redis;
  readonly #database: number;
  readonly #tally: Tally;

  constructor({ name, connect }: Gateway, database: number, tally: Tally) {
    this.gatewayName = name;
    this.#redis = connect({ db: database });
    this.#database = database;
    this.#tally = tally;
  }

  async toggle({ key, type }: Ledger, number: number, lifetimeSeconds = 0): Promise<boolean> {
    const isDone = await this.send(
      'EVAL',
      TOGGLE_SCRIPT,
      '1',
      key,
      type.name,
      `${number}`,
      `${lifetimeSeconds}`,
    );
    if (isDone) this.#tally.count('changes');
    return isDone;
  }

  async send(name: string, ...args: string[]): Promise<boolean> {
    return (await this.call(name, ...args)) !== undefined;
  }

  call(name: string, ...args: string[]): Promise<unknown> {
    return this.attempt(name, (redis) => redis.call(name, args));
  }

  /** Tells a write that was refused from one that may have taken effect. */
  async write(subject: string, call: (redis: Redis) => Promise<unknown>): Promise<Outcome> {
    let outcome: Outcome = 'acknowledged';
    await this.attempt(subject, (redis) =>
      call(redis).catch((error: Error) => {
        outcome = outcomeOfError(error.message);
        throw error;
      }),
    );
    return outcome;
  }

  /** Resolves with the error if the reply is the expected refusal. */
  callExpecting(refusal: RegExp, name: string, ...args: string[]): Promise<unknown> {
    return this.attempt(name, (redis) =>
      redis.call(name, args).catch((error: Error) => {
        if (error instanceof ReplyError && refusal.test(error.message)) return error;
        throw error;
      }),
    );
  }

  async read({ key, type }: Ledger): Promise<Members | undefined> {
    const members = await this.attempt(key, (redis) => readCollection(redis, type, key));
    if (members === undefined) return undefined;
    if (members.size > 0) this.#tally.count('reads');
    const flaw = flawOf(type, members);
    if (flaw !== undefined) this.report({ kind: 'phantom', key, detail: flaw });
    return members;
  }

  async checkCount({ key, type }: Ledger): Promise<void> {
    const argv =
      type === HASH ? ['hlen', 'hkeys'] : type === SET ? ['scard', 'smembers'] : ['zcard', 'zrange', 0, -1];
    const reply = await this.attempt(key, (redis) => redis.eval(COUNT_SCRIPT, 1, key, ...argv));
    if (reply === undefined) return;
    const [count, listedCount] = reply as [number, number];
    if (count !== listedCount) {
      this.report({ kind: 'phantom', key, detail: `counts ${count} members, but lists ${listedCount}` });
    }
  }

  [Symbol.dispose](): void {
    this.#redis.disconnect();
  }

  async attempt<Reply>(subject: string, call: (redis: Redis) => Promise<Reply>): Promise<Reply | undefined> {
    try {
      return await call(this.#redis);
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error;
      const { message } = error as Error;
      // The source of a RENAME may have been flushed or evicted.
      if (!CLUSTER_FAILURE.test(message) && message !== 'ERR no such key') {
        this.report({
          kind: 'client-error',
          key: subject,
          detail: `gateway ${this.gatewayName}: ${message}`,
        });
      }
      return undefined;
    }
  }

  report(finding: Finding | undefined): void {
    this.#tally.report(finding && { ...finding, key: `${finding.key} in database ${this.#database}` });
  }
}
