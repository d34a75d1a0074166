import { COMMAND_LIMITS } from '../limits.ts';
import { type Reply, sizeOfReply } from '../resp/reply.ts';
import type { Argv } from '../resp/argv.ts';
import type { Sequence } from '../stored/sequence.ts';

/**
 * Limits how much one XREAD or XREADGROUP returns across all its streams. A reader that is far behind gets as
 * many entries as fit in a reply, and the remainder in later calls. If the command failed instead, the reader
 * could never catch up.
 */
export class StreamReadBudget {
  #replyBytes: number;
  #pageBytes: number = COMMAND_LIMITS.streamReadPageBytesMax;

  constructor(keys: Argv) {
    this.#replyBytes = COMMAND_LIMITS.replyBytesMax - sizeOfReply([...keys]);
  }

  /**
   * Limits how much one XREAD or XREADGROUP loads from storage. The command wants `count` entries from index
   * `start`. This method allows as many as fit in the command's remaining byte budget, and deducts their cost
   * from that budget.
   * @returns the index after the last allowed entry.
   */
  takeRange(stream: Sequence, start: number, count: number): number {
    const { end, bytes } = stream.fit(start, Math.min(stream.size, start + count), this.#pageBytes);
    this.#pageBytes -= bytes;
    return end;
  }

  /** Counts a stream entry towards the reply's size limit. Returns false once the limit is exceeded. */
  takeEntry(entry: Reply): boolean {
    this.#replyBytes -= sizeOfReply(entry);
    return this.#replyBytes >= 0;
  }
}
