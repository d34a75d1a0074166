/** Parses a streamed body that has one JSON document on each line. */
import { parseJson, protocolError } from '../errors.ts';

/** This default is ample for progress reports. A stream that carries values needs a higher limit. */
const LINE_LENGTH_MAX = 4 * 1024 * 1024;

/** @throws ShiplogError `peer-protocol` for a line that is not JSON, is too long, or lacks its newline. */
export async function* jsonLines(
  body: AsyncIterable<Uint8Array>,
  lineLengthMax = LINE_LENGTH_MAX,
): AsyncGenerator<unknown, void> {
  const decoder = new TextDecoder();
  let unfinished = '';
  for await (const chunk of body) {
    const lines = decoder.decode(chunk, { stream: true }).split('\n');
    lines[0] = unfinished + lines[0]!;
    unfinished = lines.pop()!;
    for (const line of lines) {
      if (line.trim() !== '') yield parseJson(line);
    }
    if (unfinished.length > lineLengthMax) {
      throw protocolError(
        `got a line of more than ${lineLengthMax} bytes, expected JSON documents, one a line`,
      );
    }
  }
  if (unfinished + decoder.decode() !== '') throw protocolError('the answer ends in the middle of a line');
}
