import { COMMAND_LIMITS } from '../limits.ts';
import { type Reply, sizeOfReply } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import type { Sequence } from '../stored/sequence.ts';

/**
 * Limits what one XREAD or XREADGROUP loads and returns across all its streams. A reader that is far behind
 * gets as many entries as fit. If the command failed instead, the reader could never catch up.
 */
export class StreamReadBudget {
  #replyBytes: number;
  #pageBytes: number = COMMAND_LIMITS.streamReadPageBytesMax;

  constructor(keys: Argv) {
    this.#replyBytes = COMMAND_LIMITS.replyBytesMax - sizeOfReply([...keys]);
  }

  /** Charges for loading up to `count` entries. Returns the index after the last one that fits. */
  takeRange(stream: Sequence, start: number, count: number): number {
    const { end, bytes } = stream.fit(start, Math.min(stream.size, start + count), this.#pageBytes);
    this.#pageBytes -= bytes;
    return end;
  }

  /** Charges an entry to the reply. Returns false if it does not fit. */
  takeEntry(entry: Reply): boolean {
    this.#replyBytes -= sizeOfReply(entry);
    return this.#replyBytes >= 0;
  }
}
