/** Joins small log objects into large ones. Every frame keeps its time, so no moment is lost. */
import type { Batch } from '../../protocol/operation.ts';
import { CONTENT_BYTES_TARGET } from '../format/envelope.ts';
import { contentBytesOfAll, encodeLogObject, type LogContent } from '../format/log-object.ts';
import type { EncodedObject, LogObject } from '../format/object-names.ts';

export interface DecodedLogObject extends LogContent {
  readonly object: LogObject;
}

/**
 * Yields the objects that replace a run of one epoch. A joined object ends where the next piece would make it
 * too large, or does not continue its chain. It always contains two or more pieces, each of them whole.
 */
export async function* joinLog(
  pieces: AsyncIterable<DecodedLogObject>,
): AsyncGenerator<EncodedObject & LogObject> {
  let joined: JoinedLog | undefined;
  for await (const piece of pieces) {
    if (joined?.tryAppend(piece) === true) continue;
    if (joined?.hasGrown === true) yield joined.encode();
    joined = new JoinedLog(piece);
  }
  if (joined?.hasGrown === true) yield joined.encode();
}

class JoinedLog {
  readonly #first: DecodedLogObject;
  readonly #batches: Batch[];
  #contentBytes: number;

  constructor(first: DecodedLogObject) {
    this.#first = first;
    this.#batches = [...first.batches];
    this.#contentBytes = contentBytesOfAll(first.batches);
  }

  get hasGrown(): boolean {
    return this.#batches.length > this.#first.batches.length;
  }

  /** Appends the frames that follow this log's end. Returns false if they don't fit or don't continue it. */
  tryAppend(piece: DecodedLogObject): boolean {
    const end = this.#batches.at(-1)!;
    const added = piece.batches.filter(({ lastLsn }) => lastLsn > end.lastLsn);
    const chainBefore = piece.batches.at(-added.length - 1)?.chain ?? piece.chainBefore;
    if (added[0]?.firstLsn !== end.lastLsn + 1 || chainBefore !== end.chain) return false;
    const contentBytes = this.#contentBytes + contentBytesOfAll(added);
    if (contentBytes > CONTENT_BYTES_TARGET) return false;
    for (const batch of added) this.#batches.push(batch);
    this.#contentBytes = contentBytes;
    return true;
  }

  encode(): EncodedObject & LogObject {
    const { object, chainBefore } = this.#first;
    return encodeLogObject(object.clusterId, object.epoch, { chainBefore, batches: this.#batches });
  }
}
