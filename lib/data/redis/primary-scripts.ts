/** Knows the scripts that gateways have sent, and those that have to stay in the gateways for a while. */
import type { Clock } from '../../env/time/clock.ts';
import { ScriptCache, isEval } from '../../evaluator/lua/script-cache.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import type { RedisWrite } from '../write-api.ts';
import { Declined } from './redis-call.ts';

const BAN_MS = 60_000;
/** Of several scripts in one round, only one may be at fault. */
const SHARED_BAN_MS = 5_000;
const BANS_MAX = 4_096;

export class PrimaryScripts {
  readonly #clock: Clock;
  readonly #cache = new ScriptCache();
  /** The end of each ban, under the token's namespace and the script's SHA-1. The oldest ban comes first. */
  readonly #bans = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  learn({ document, grant }: RedisWrite): void {
    for (const source of document.scripts ?? []) this.#cache.add(source, grant.namespace);
  }

  /** Puts the source of a script in place of its SHA-1. @throws Declined. */
  resolve(words: Words, { grant: { namespace } }: RedisWrite): Words {
    if (!isEval(words)) return words;
    const source = this.#cache.get(words[1]!, namespace);
    if (source === undefined) throw new Declined('unknown-script');
    return words.with(1, source);
  }

  /** @throws Declined if a script of the request has hit a limit lately. */
  checkBans(write: RedisWrite): void {
    if (this.#bans.size === 0) return;
    const nowMs = this.#clock.monotonicMs();
    const isBanned = (sha: string): boolean =>
      nowMs < (this.#bans.get(write.grant.namespace + sha) ?? -Infinity);
    if (shasOf(write).some(isBanned)) throw new Declined('script-limit');
  }

  /** Bans the scripts of a round that has hit a limit, and returns their SHA-1s. */
  ban(writes: readonly RedisWrite[]): readonly string[] {
    const shas = new Set(writes.flatMap(shasOf));
    const endMs = this.#clock.monotonicMs() + (shas.size === 1 ? BAN_MS : SHARED_BAN_MS);
    for (const sha of shas) {
      const name = writes[0]!.grant.namespace + sha;
      this.#bans.delete(name);
      this.#bans.set(name, endMs);
      if (this.#bans.size > BANS_MAX) this.#bans.delete(this.#bans.keys().next().value!);
    }
    return [...shas];
  }
}

function shasOf({ document }: RedisWrite): string[] {
  return document.transactions.flatMap(({ commands }) =>
    commands.filter(isEval).map(([, sha]) => sha!.toLowerCase()),
  );
}
