import { COMMAND_LIMITS } from '../limits.ts';
import { type Reply, sizeOfReply } from '../resp/reply.ts';
import type { Words } from '../resp/words.ts';
import type { Sequence } from '../stored/sequence.ts';

/**
 * Limits what one XREAD or XREADGROUP returns from all its streams. A reader that is far behind gets the entries
 * that fit a reply, and the rest with its next calls. After an error, it would never catch up.
 */
export class StreamReadBudget {
  #replyBytes: number;
  #pageBytes: number = COMMAND_LIMITS.streamReadPageBytesMax;

  constructor(keys: Words) {
    this.#replyBytes = COMMAND_LIMITS.replyBytesMax - sizeOfReply([...keys]);
  }

  /** Charges for the pages of up to `count` entries before they are read. Returns the end of the entries that fit. */
  takeRange(stream: Sequence, start: number, count: number): number {
    const { end, bytes } = stream.fit(start, Math.min(stream.size, start + count), this.#pageBytes);
    this.#pageBytes -= bytes;
    return end;
  }

  /** Returns false for the first entry that does not fit the reply, and for all later ones. */
  takeEntry(entry: Reply): boolean {
    this.#replyBytes -= sizeOfReply(entry);
    return this.#replyBytes >= 0;
  }
}
