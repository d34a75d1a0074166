/** Joins small log objects into large ones. Every frame keeps its time, so no moment is lost. */
import type { Batch } from '../../protocol/operation.ts';
import { type Compress, compressAtOnce } from '../format/compression.ts';
import { CONTENT_BYTES_TARGET } from '../format/envelope.ts';
import { contentBytesOfAll, LogEncoder, type LogContent } from '../format/log-object.ts';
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
  compress: Compress = compressAtOnce,
): AsyncGenerator<EncodedObject & LogObject> {
  let joined: JoinedLog | undefined;
  for await (const piece of pieces) {
    if (joined?.tryAppend(piece) === true) continue;
    if (joined?.hasGrown === true) yield joined.finish(compress);
    joined = new JoinedLog(piece);
  }
  if (joined?.hasGrown === true) yield joined.finish(compress);
}

/** Encodes each piece as it arrives, which spreads that work over several turns of the event loop. */
class JoinedLog {
  readonly #first: DecodedLogObject;
  /** The encoder starts with the second piece, because a piece that stays alone is not written again. */
  #encoder: LogEncoder | undefined;
  #end: Batch;

  constructor(first: DecodedLogObject) {
    this.#first = first;
    this.#end = first.batches.at(-1)!;
  }

  get hasGrown(): boolean {
    return this.#encoder !== undefined;
  }

  /** Appends the frames that follow this log's end. Returns false if they don't fit or don't continue it. */
  tryAppend(piece: DecodedLogObject): boolean {
    const end = this.#end;
    const added = piece.batches.filter(({ lastLsn }) => lastLsn > end.lastLsn);
    const chainBefore = piece.batches.at(-added.length - 1)?.chain ?? piece.chainBefore;
    if (added[0]?.firstLsn !== end.lastLsn + 1 || chainBefore !== end.chain) return false;
    const bytesBefore = this.#encoder?.contentBytes ?? contentBytesOfAll(this.#first.batches);
    const contentBytes = bytesBefore + contentBytesOfAll(added);
    if (contentBytes > CONTENT_BYTES_TARGET) return false;
    this.#encoder ??= this.#encodeFirst(Buffer.allocUnsafe(contentBytes));
    for (const batch of added) this.#encoder.add(batch);
    this.#end = added.at(-1)!;
    return true;
  }

  /** Returns the joined object. The log must have grown. */
  async finish(compress: Compress): Promise<EncodedObject & LogObject> {
    const encoder = this.#encoder!;
    return encoder.finish(await compress(encoder.content));
  }

  #encodeFirst(scratch: Buffer): LogEncoder {
    const { object, chainBefore, batches } = this.#first;
    const encoder = new LogEncoder(object.clusterId, object.epoch, chainBefore, scratch);
    for (const batch of batches) encoder.add(batch);
    return encoder;
  }
}
