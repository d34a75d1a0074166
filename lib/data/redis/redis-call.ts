import { isEval } from '../../evaluator/lua/script-cache.ts';
import { keysOf } from '../../evaluator/commands/command.ts';
import { dataCommandOf } from '../../evaluator/commands/data-commands.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { sizeOfWords } from '../../evaluator/resp/words.ts';
import type { Transaction } from '../../evaluator/run/evaluate.ts';
import { KeyLayout } from '../../evaluator/stored/key-layout.ts';
import type { DeclineReason } from '../../protocol/redis-document.ts';
import type { RedisWrite } from '../write-api.ts';
import type { RoundMember } from './rounds.ts';

/** Says that the primary leaves some work to the gateway. Nothing was written. */
export class Declined extends Error {
  readonly reason: DeclineReason;

  constructor(reason: DeclineReason) {
    super(`the primary has declined: ${reason}`);
    this.reason = reason;
  }
}

/** The answer to a request, before replicas have confirmed it. */
export interface RedisOutcome {
  /** The JSON of the answer, as the request's record holds it. */
  readonly text: string;
  readonly isRecorded: boolean;
  /** The answer rests on the log through this LSN. A fill has none yet, and an unrecorded refusal rests on nothing. */
  readonly lsn: number | 'fill' | undefined;
  readonly declined?: DeclineReason | undefined;
  readonly heldMs?: number;
}

/** One request of a gateway on its way through the primary. */
export class RedisCall implements RoundMember {
  readonly write: RedisWrite;
  readonly layout: KeyLayout;
  transactions: readonly Transaction[];
  /** The keys that the commands name or watch. A script may use others too. */
  readonly keys: readonly Bytes[];
  readonly storedKeys: readonly string[];
  readonly queueKeys: readonly string[];
  readonly scriptCount: number = 0;
  readonly bytes: number = 0;
  /** False if no earlier attempt can have left a record. */
  mayHaveRecord = true;
  isAnswered = false;
  isDeclined = false;
  /** Is called as soon as the call has its outcome or its error. */
  onAnswered: (() => void) | undefined;
  /** The time that the evaluations of this call's rounds have taken. */
  evaluationMs = 0;
  readonly #outcome = Promise.withResolvers<RedisOutcome>();

  /** All commands have to be known, with the right number of words. */
  constructor(write: RedisWrite, transactions: readonly Transaction[]) {
    const layout = new KeyLayout(write.document.prefix);
    const keys = new Set<Bytes>();
    for (const { commands, watched } of transactions) {
      watched?.forEach((_position, key) => keys.add(key));
      for (const words of commands) {
        for (const key of keysOf(dataCommandOf(words), words)) keys.add(key);
        if (isEval(words)) this.scriptCount += 1;
        else this.bytes += sizeOfWords(words);
      }
    }
    this.write = write;
    this.layout = layout;
    this.transactions = transactions;
    this.keys = [...keys];
    this.storedKeys = this.keys.map((key) => layout.storedKey(key));
    // Scripts that declare no keys queue together, because they would otherwise spoil each other's attempts.
    this.queueKeys = keys.size > 0 ? this.storedKeys : [layout.prefix];
  }

  get outcome(): Promise<RedisOutcome> {
    return this.#outcome.promise;
  }

  resolve(outcome: RedisOutcome): void {
    this.#outcome.resolve(outcome);
    this.isDeclined ||= outcome.declined !== undefined;
    this.#noteAnswered();
  }

  reject(error: unknown): void {
    this.#outcome.reject(error);
    this.#noteAnswered();
  }

  #noteAnswered(): void {
    if (this.isAnswered) return;
    this.isAnswered = true;
    this.onAnswered?.();
  }

  /** Calls share a view only if the same rules hold for all their keys. Two attempts of one request never do. */
  mayShareWith({ write: other }: RedisCall): boolean {
    const { grant, document, durability, request } = this.write;
    return (
      grant === other.grant &&
      request.requestId !== other.request.requestId &&
      durability.ack === other.durability.ack &&
      document.prefix === other.document.prefix &&
      document.channelPrefix === other.document.channelPrefix &&
      document.allowsPages === other.document.allowsPages &&
      document.leafBytes === other.document.leafBytes &&
      document.collectionBytesMax === other.document.collectionBytesMax
    );
  }
}
