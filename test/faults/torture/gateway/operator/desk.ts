import type { RovingCluster } from '../../rig/roving-cluster.ts';
import type { Workbench } from '../../rig/workbench.ts';
import { ledgersOf } from '../pages/ledger.ts';
import type { LedgerClient } from '../pages/ledger-client.ts';
import { positionAt, prefixOf } from '../pages/node-calls.ts';
import type { Value } from '../reads/subjects.ts';
import { type Lane, insist } from '../site/lane.ts';
import { type Ending, type Register, type Span, since } from '../site/register.ts';
import type { Turns } from '../site/turns.ts';
import type { Shell } from './shell.ts';

/** The operator's commands change only this database, while the site uses it. */
export const OPERATED_DATABASE = 5;
export const OPERATED_PREFIX = prefixOf(OPERATED_DATABASE);
export const OPERATED_LEDGERS = ledgersOf('', 2);

export interface Premises {
  readonly cluster: RovingCluster;
  readonly workbench: Workbench;
  readonly archiveUrl: string;
  readonly adminTokenFile: string;
  /** A fault holds the lock while it lasts, so that it strikes the node that is the primary. */
  readonly turns: Turns;
  /** A power cut unmounts a disk for a moment, so it takes turns with the commands that read a data directory. */
  readonly diskTurns: Turns;
  /** The load shrinks by this factor on a slow machine. */
  readonly slowness: number;
}

/** Has what the operator's tasks need. */
export interface Desk extends Lane, Premises {
  readonly shell: Shell;
  readonly clients: readonly LedgerClient[];
  /** The models of the entries in the operated database. */
  readonly registers: readonly Register[];
  /** The one of them that is a string. */
  readonly text: Register;
  /** The last few marks, oldest first. The last was taken just before the task. */
  readonly marks: readonly Mark[];
}

/** A position that has all writes which were acknowledged before its span, and a node that shows it. */
export interface Mark extends Span {
  readonly position: string;
  readonly url: string;
}

export function takeMark(lane: Lane): Promise<Mark> {
  return insist(lane, 'get a position', async () => {
    const beginMs = performance.now();
    const url = lane.random.pick(lane.nodeUrls);
    const position = await positionAt(url);
    return position === undefined ? undefined : { ...since(beginMs), position, url };
  });
}

/** Says what a command may leave in a key, and what its success means. */
export interface Effect {
  readonly register: Register;
  readonly values: readonly Value[];
  readonly success?: Ending;
}

/** Runs a command that writes, and tells the models. Resolves with true if the command has succeeded. */
export async function withEffects(
  effects: readonly Effect[],
  run: () => Promise<string | undefined>,
): Promise<boolean> {
  const ends = effects.map(({ register, values }) => register.beginWrite(values));
  const isDone = (await run()) !== undefined;
  for (const [index, { success = 'done' }] of effects.entries()) ends[index]!(isDone ? success : 'unknown');
  return isDone;
}

export interface Row {
  readonly key?: string;
  readonly value?: string;
}

/** Judges the string among the rows that a command has shown. */
export function judgeRows({ text, tally }: Desk, reader: string, rows: readonly Row[], span: Span): void {
  const value = rows.find(({ key }) => key === OPERATED_PREFIX + text.key)?.value ?? null;
  tally.report(text.judge(reader, value, span));
}
