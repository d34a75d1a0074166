/** The rig's own reading of HTTP: what it reads is evidence against lib, and must not come from there. */
import type { Position } from '../../../../lib/protocol/position.ts';

export interface HttpAnswer {
  /** 0 where it is no HTTP. */
  readonly status: number;
  /** Position of a key's last write, or of the write that this answers. */
  readonly position: Position | null;
  /** Undefined where the connection broke before its end. */
  readonly body: string | undefined;
  /** It has `Shiplog-Step: alone`. */
  readonly isAlone: boolean;
  /** The connection is good for no other. */
  readonly isLast: boolean;
  /** Where the next answer begins. */
  readonly end: number;
}

const HEAD_END = '\r\n\r\n';
const LAST_CHUNK = /(?:^|\r\n)0\r\n\r\n/;

/**
 * The first answer in `bytes`, undefined while it is not whole.
 * @param isCut nothing more will come: then the head alone is an answer.
 */
export function readAnswer(bytes: Buffer, isCut = false): HttpAnswer | undefined {
  const headEnd = bytes.indexOf(HEAD_END);
  if (headEnd === -1) return undefined;
  const head = bytes.toString('latin1', 0, headEnd + 2);
  const body = bodyOf(bytes.subarray(headEnd + HEAD_END.length), head);
  if (body === undefined && !isCut) return undefined;
  const etag = /\r\netag: *"(\d+\.[0-9a-f]{4}-\d+)"/i.exec(head)?.[1];
  return {
    status: Number(/^HTTP\/1\.1 (\d{3})/.exec(head)?.[1] ?? 0),
    position: etag === undefined ? null : readPosition(etag),
    body: body?.text,
    isAlone: /\r\nshiplog-step: *alone/i.test(head),
    isLast: isCut || /\r\nconnection: *close/i.test(head),
    end: headEnd + HEAD_END.length + (body?.bytes ?? 0),
  };
}

/** @throws Error if the text is no position. */
export function readPosition(text: string): Position {
  const match = /^(\d+)\.([0-9a-f]{4})-(\d+)$/.exec(text);
  if (match === null) throw new Error(`${JSON.stringify(text)} is no position, expected one like 1.c04d-42`);
  return { epochNumber: Number(match[1]), epochTag: match[2]!, lsn: Number(match[3]) };
}

function bodyOf(bytes: Buffer, head: string): { readonly text: string; readonly bytes: number } | undefined {
  const length = /\r\ncontent-length: *(\d+)/i.exec(head)?.[1];
  if (length !== undefined) {
    return bytes.length < Number(length)
      ? undefined
      : { text: bytes.toString('utf8', 0, Number(length)), bytes: Number(length) };
  }
  // In chunks come only short words about what went wrong.
  const content = bytes.toString('latin1');
  const last = LAST_CHUNK.exec(content);
  return last === null
    ? undefined
    : { text: content.slice(0, last.index), bytes: last.index + last[0].length };
}
