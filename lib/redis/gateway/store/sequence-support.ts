/**
 * Warns if the gateway stores a list or a stream while some node is too old to support these types. An older
 * node accepts the write without an error, because it treats the value as a plain string.
 */
import type { StatusFacts } from '../../client/gateway-client.ts';
import type { Clock } from '../../../env/time/clock.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import { typeOf } from '../../evaluator/stored/stored-value.ts';
import { isSequenceType } from '../../../protocol/collection-mark.ts';
import { WRITE_KINDS } from '../../../protocol/write-level.ts';

const RECHECK_MS = 60_000;
const WARNING =
  'this gateway stores lists or streams, but a node runs a release before 0.33.0, which takes them for strings: ' +
  'as the primary, it would evict them under a bound with ,all, and keep no room in a quota for their workers; ' +
  'upgrade all nodes';

export class SequenceSupport {
  readonly #askNodes: () => Promise<readonly StatusFacts[]>;
  readonly #clock: Clock;
  readonly #warn: (message: string) => void;
  #dueMs = -Infinity;

  constructor(
    askNodes: () => Promise<readonly StatusFacts[]>,
    clock: Clock,
    warn: (message: string) => void,
  ) {
    this.#askNodes = askNodes;
    this.#clock = clock;
    this.#warn = warn;
  }

  /**
   * Call this with each value that the gateway writes itself. That covers forwarded commands too, because the
   * primary declines them while any node is that old.
   */
  noteStored(value: Bytes): void {
    if (!isSequenceType(typeOf(value)) || this.#clock.monotonicMs() < this.#dueMs) return;
    this.#dueMs = this.#clock.monotonicMs() + RECHECK_MS;
    void this.#askNodes().then((nodes) => nodes.some(showsOlderNode) && this.#warn(WARNING));
  }
}

/** Lists and streams came in the same release as `POST /redis`. */
function showsOlderNode({ hasRedisRoute, lowestWriteLevel = Infinity }: StatusFacts): boolean {
  return hasRedisRoute !== true || lowestWriteLevel < WRITE_KINDS.redisCalls.level;
}
