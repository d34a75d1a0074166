/**
 * Small logs for the tests of the checkers, written so that one can read them:
 *
 *   truthOf({ log: '1.aaaa: a=v1 -a | 2.bbbb: a=v2' })   epoch-begin records are implied: v1 is at 1.aaaa-2
 *   truthOf({ log: '1.aaaa: a=v1&b=v2' })                one frame
 */
import type { EpochRef } from '../../../../lib/protocol/epoch-history.ts';
import type { DataOperation, Operation } from '../../../../lib/protocol/operation.ts';
import { formatPosition } from '../../../../lib/protocol/position.ts';
import type {
  HistoryTruth,
  LoggedOperation,
  NodeEnd,
  OpenedEpoch,
  Ruin,
  SalvageFile,
} from '../history-truth.ts';
import { at } from '../../histories/small-records.ts';
import { digestOf } from './end-state.ts';
import { asText } from '../../../support/as-text.ts';

export interface TruthSketch {
  readonly log: string;
  /** Changes to the epochs of `log`, by tag, and those that did not survive. */
  readonly epochs?: Readonly<
    Record<string, Partial<Omit<OpenedEpoch, 'parent'>> & { readonly parent?: string }>
  >;
  readonly salvage?: readonly SalvageSketch[];
  readonly ruins?: readonly Ruin[];
}

/** Operations by their positions. */
type SalvageSketch = Partial<Omit<SalvageFile, 'operations'>> & {
  readonly operations: Readonly<Record<string, string>>;
};

export function truthOf({ log, epochs = {}, salvage = [], ruins = [] }: TruthSketch): HistoryTruth {
  const opened = new Map<string, OpenedEpoch>();
  const logged: LoggedOperation[] = [];
  const open = (tag: string, parentTag: string | undefined, afterLsn: number): OpenedEpoch => {
    const parent = parentTag === undefined ? null : refOf(parentTag);
    const begin = parent === null ? 'first' : 'failover';
    const epoch: OpenedEpoch = {
      epoch: refOf(tag),
      parent,
      begin,
      firstLsn: afterLsn + 1,
      nodeId: `n${refOf(tag).number}`,
      openedAt: 0,
      acceptedLoss: 0,
      announcedLsn: null,
      safeAck: null,
    };
    const { parent: _, ...changes } = epochs[tag] ?? {};
    opened.set(tag, { ...epoch, ...changes });
    return opened.get(tag)!;
  };
  const append = (epoch: EpochRef, frame: readonly Operation[]): void => {
    const frameLsn = logged.length + 1;
    logged.push(
      ...frame.map((operation, index) => ({ lsn: frameLsn + index, epochId: epoch.id, frameLsn, operation })),
    );
  };
  let parentTag: string | undefined;
  for (const part of log.split('|')) {
    const [tag, operations] = part.split(':').map((text) => text.trim()) as [string, string];
    const { epoch, parent, begin, acceptedLoss } = open(tag, parentTag, logged.length);
    append(epoch, [
      {
        kind: 'epoch-begin',
        begin,
        epoch,
        parent,
        parentEnd: { lsn: logged.length, chain: 0 },
        acceptedLoss,
      },
    ]);
    for (const frame of operations.split(' ').filter(Boolean)) {
      append(epoch, frame.split('&').map(operationOf));
    }
    parentTag = tag;
  }
  for (const [tag, { parent, firstLsn }] of Object.entries(epochs)) {
    if (!opened.has(tag)) open(tag, parent, (firstLsn ?? 1) - 1);
  }
  return {
    log: logged,
    epochs: [...opened.values()],
    salvage: salvage.map(salvageOf),
    nodes: [nodeEndOf('n1', logged), nodeEndOf('n2', logged)],
    ruins,
  };
}

/** What a node holds that has the whole log and applied it. */
export function nodeEndOf(nodeId: string, log: readonly LoggedOperation[]): NodeEnd {
  const table = new Map<string, { readonly value: string; readonly lsn: number }>();
  for (const { lsn, operation } of log) {
    if (operation.kind === 'put') table.set(operation.key, { value: asText(operation.value), lsn });
    if (operation.kind === 'delete') table.delete(operation.key);
  }
  return {
    nodeId,
    log,
    table,
    digest: { lsn: log.length, chain: 0xc0ffee, rowCount: table.size, sha256: digestOf(table) },
  };
}

function refOf(tag: string): EpochRef {
  const [number, idPart] = tag.split('.') as [string, string];
  return { number: Number(number), id: idPart.repeat(8) };
}

function operationOf(text: string): DataOperation {
  if (text.startsWith('-')) return { kind: 'delete', key: text.slice(1) };
  const [key, value] = text.split('=') as [string, string];
  return { kind: 'put', key, value };
}

function salvageOf(file: SalvageSketch): SalvageFile {
  const operations = Object.entries(file.operations).map(([position, text]) => ({
    position: at(position),
    operation: operationOf(text),
  }));
  const first = operations[0]!.position;
  return {
    nodeId: 'n1',
    name: `${formatPosition(first)}.ndjson`,
    isComplete: true,
    forkLsn: first.lsn - 1,
    throughPosition: operations.at(-1)!.position,
    ...file,
    operations,
  };
}
