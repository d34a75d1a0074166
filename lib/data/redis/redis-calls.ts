/** Takes the Redis transactions of gateways, and declines those that the primary should not run. README.md has the rules. */
import type { Logger } from '../../env/observe/logger.ts';
import type { Metrics } from '../../env/observe/metrics.ts';
import { fitsArity, nameOf } from '../../evaluator/commands/command.ts';
import { DATA_COMMANDS } from '../../evaluator/commands/data-commands.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import type { Transaction } from '../../evaluator/run/evaluate.ts';
import { EVALUATOR_VERSION } from '../../protocol/redis-document.ts';
import type { Turns } from '../../write/turns/turns.ts';
import type { RedisWrite } from '../write-api.ts';
import { REDIS_LIMITS } from './limits.ts';
import { PrimaryScripts } from './primary-scripts.ts';
import { Declined, RedisCall, type RedisOutcome } from './redis-call.ts';
import { type CommitHost, RoundCommits } from './round-commits.ts';
import { RoundEvaluator } from './round-evaluator.ts';
import { Round, type RoundParts } from './round.ts';
import { Rounds } from './rounds.ts';

export interface RedisHost extends CommitHost {
  readonly logger: Logger;
  readonly metrics: Pick<Metrics, 'redisTransactions' | 'redisDeclined' | 'redisEvaluationSeconds'>;
  readonly turns: Turns;
  /** Returns false if this primary runs no Redis commands for such a request at the moment. */
  readonly isOpenFor: (write: RedisWrite) => boolean;
}

export class RedisCalls {
  readonly #host: RedisHost;
  readonly #parts: RoundParts;
  readonly #rounds: Rounds<RedisCall>;

  constructor(host: RedisHost) {
    const { clock, logger, metrics, turns } = host;
    const scripts = new PrimaryScripts(clock);
    this.#host = host;
    this.#parts = {
      clock,
      logger,
      metrics,
      turns,
      scripts,
      evaluator: new RoundEvaluator(clock),
      commits: new RoundCommits(host),
    };
    this.#rounds = new Rounds(clock, (calls) => new Round(calls, this.#parts).run());
  }

  /** @throws ShiplogError with the codes of `Writes.execute`, or `prefix-required`. */
  async execute(write: RedisWrite): Promise<RedisOutcome & { readonly evaluationMs: number }> {
    let call;
    try {
      call = this.#admit(write);
      this.#rounds.add(call);
    } catch (error) {
      if (!(error instanceof Declined)) throw error;
      call = new RedisCall(write, []);
      void this.#parts.commits.decline(call, error.reason);
    }
    const outcome = await call.outcome.promise;
    if (outcome.declined === undefined) {
      this.#host.metrics.redisTransactions.increment(call.transactions.length);
    }
    return { ...outcome, evaluationMs: call.evaluationMs };
  }

  stop(): Promise<void> {
    return this.#parts.evaluator.stop();
  }

  /** @throws Declined. */
  #admit(write: RedisWrite): RedisCall {
    const { document, grant } = write;
    const isKnown =
      document.version === EVALUATOR_VERSION &&
      document.transactions.every(({ commands }) => commands.every(isCommand));
    if (!isKnown || !this.#host.isOpenFor(write)) throw new Declined('closed');
    const { scripts } = this.#parts;
    scripts.checkBans([write]);
    scripts.learn(write);
    const transactions = document.transactions.map(
      ({ commands, watched, seed, respVersion, audience }): Transaction => ({
        commands: commands.map((words) => scripts.resolve(words, write)),
        watched: new Map(watched.map(([key, position]) => [key, position ?? undefined])),
        seed,
        version: respVersion,
        audience,
      }),
    );
    const call = new RedisCall(write, transactions);
    if (call.scriptCount > REDIS_LIMITS.scriptsMax || call.keys.length > REDIS_LIMITS.keysMax) {
      throw new Declined('too-large');
    }
    // A gateway settles a request with one of its keys, or else with the prefix. So its token has to cover those.
    if (!call.queueKeys.every((key) => grant.covers(key))) throw new Declined('token');
    for (const key of call.storedKeys) write.noteKey(key);
    return call;
  }
}

function isCommand(words: Words): boolean {
  const command = DATA_COMMANDS.get(nameOf(words));
  return command !== undefined && fitsArity(command, words);
}
