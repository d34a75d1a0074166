/** What a node says about itself. */
import { parsePosition } from '../../../lib/protocol/position.ts';
import type { StatusDocument } from '../../../lib/client/admin/status-document.ts';

/** @throws Error where there is no answer, or another than 200. */
export async function statusOf(url: string): Promise<StatusDocument> {
  const response = await fetch(`${url}/status`);
  if (response.status !== 200) {
    throw new Error(`${url}/status answered ${response.status}: ${await response.text()}`);
  }
  return (await response.json()) as StatusDocument;
}

/** The LSN of a position in its text form. */
export function lsnOf(position: string): number {
  const parsed = parsePosition(position);
  if (parsed === undefined) throw new Error(`${JSON.stringify(position)} is no position`);
  return parsed.lsn;
}

export async function durableLsn(url: string): Promise<number> {
  return lsnOf((await statusOf(url)).positions.durable);
}

export async function visibleLsn(url: string): Promise<number> {
  return lsnOf((await statusOf(url)).positions.visible);
}

/** Resolves once the node has read through its whole table, as each does by itself after its start. */
export async function tableRead(url: string): Promise<void> {
  const response = await fetch(`${url}/peer/digest?at=0`);
  const answer = await response.text();
  if (response.status !== 200 || !answer.includes('"isSound":true')) {
    throw new Error(`${url}/peer/digest answered ${response.status}: ${answer}`);
  }
}
