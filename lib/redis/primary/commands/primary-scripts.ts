/**
 * Caches the Lua scripts that gateways have sent to the primary. It also tracks which scripts have completed
 * within the limits, and which are temporarily banned for exceeding one. Gateways run banned scripts
 * themselves.
 */
import { LRUCache } from 'lru-cache';
import type { Clock } from '../../../env/time/clock.ts';
import { ScriptCache, isEval } from '../../evaluator/lua/script-cache.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import type { RedisWrite } from './redis-write.ts';
import { Declined } from './redis-call.ts';

interface Conduct {
  /** The duration of the script's last ban, or 0 if the script has since completed within the limits. */
  readonly banMs: number;
  readonly banEndsMs: number;
}

const PROVEN: Conduct = { banMs: 0, banEndsMs: -Infinity };
/** The first ban is short, because the cause may be a stalled machine or another script in the batch. */
const BAN_MS_MIN = 2_000;
const BAN_MS_MAX = 600_000;
const BAN_GROWTH = 8;
const CONDUCTS_MAX = 4_096;

export class PrimaryScripts {
  readonly #clock: Clock;
  readonly #cache = new ScriptCache();
  /** Keyed by the access token's namespace, followed by the script's SHA-1. */
  readonly #conducts = new LRUCache<string, Conduct>({ max: CONDUCTS_MAX });

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  learn({ document, grant }: RedisWrite): void {
    for (const source of document.scripts ?? []) this.#cache.add(source, grant.namespace);
  }

  /**
   * Replaces the SHA-1 in an EVAL command with the script's source. @throws Declined if the script is
   * unknown.
   */
  resolve(argv: Argv, { grant: { namespace } }: RedisWrite): Argv {
    if (!isEval(argv)) return argv;
    const source = this.#cache.get(argv[1]!, namespace);
    if (source === undefined) throw new Declined('unknown-script');
    return argv.with(1, source);
  }

  /** @throws Declined if one of the scripts is banned. */
  checkBans(writes: readonly RedisWrite[]): void {
    const nowMs = this.#clock.monotonicMs();
    const isBanned = (name: string): boolean => nowMs < (this.#conducts.peek(name) ?? PROVEN).banEndsMs;
    if (namesOf(writes).some(isBanned)) throw new Declined('script-limit');
  }

  areProven(writes: readonly RedisWrite[]): boolean {
    return namesOf(writes).every((name) => this.#conducts.peek(name) === PROVEN);
  }

  noteSuccess(writes: readonly RedisWrite[]): void {
    for (const name of namesOf(writes)) this.#note(name, PROVEN);
  }

  /** Bans every script in `writes`, and returns their SHA-1s. */
  ban(writes: readonly RedisWrite[]): readonly string[] {
    const names = namesOf(writes);
    for (const name of names) {
      const grownMs = BAN_GROWTH * (this.#conducts.peek(name)?.banMs ?? 0);
      const banMs = Math.min(BAN_MS_MAX, Math.max(BAN_MS_MIN, grownMs));
      this.#note(name, { banMs, banEndsMs: this.#clock.monotonicMs() + banMs });
    }
    return names.map((name) => name.slice(writes[0]!.grant.namespace.length));
  }

  #note(name: string, conduct: Conduct): void {
    this.#conducts.set(name, conduct);
  }
}

function namesOf(writes: readonly RedisWrite[]): string[] {
  const names = new Set<string>();
  for (const { grant, document } of writes) {
    for (const argv of document.transactions.flatMap(({ commands }) => commands.filter(isEval))) {
      names.add(grant.namespace + argv[1]!.toLowerCase());
    }
  }
  return [...names];
}
