/**
 * Check 3: nothing is lost, nothing comes from nowhere, nothing happens twice.
 *
 * Where things may be: the surviving log, or a salvage file. What a client was told is stored, or was
 * shown once, is in one of them. It may only be missing from the log
 * - where the epoch that left it behind was no switchover: those lose nothing;
 * - and, if replicas had confirmed it whose disks were not destroyed afterwards, where that epoch was forced,
 *   within the loss that was accepted. That is counted from the highest position that the promotion knew of,
 *   and no confirmed write may lie beyond. Where the loss was accepted as unknown, it has to keep what was
 *   confirmed by at least `safeAck` replicas. Salvage may be missing only where the disk of the primary that
 *   took the write was destroyed, or where its file says that it is incomplete.
 *
 * A node that an operator has forgotten can't know which replicas have confirmed writes since. If the operator
 * promotes it all the same, those writes need only be in a salvage file.
 *
 * Deletes have no value: one is known by its position. Those without one are counted by key.
 */
import { epochTagOf, formatPosition } from '../../../../lib/protocol/position.ts';
import type {
  CheckReport,
  HistoryRecord,
  MutationRecord,
  ReadRecord,
  Violation,
} from '../../histories/history-record.ts';
import type { SalvageFile, OpenedEpoch } from '../history-truth.ts';
import { labelOf } from '../value-label.ts';
import { isCounter } from './counts.ts';
import { describeRecord, violation } from '../../histories/describe-record.ts';
import type { Lineages } from './lineages.ts';
import { isLock } from '../failover/lock-client.ts';
import {
  confirmations,
  isAnsweredRead,
  isMutation,
  isStored,
  mayBeStored,
  phantomReason,
} from '../../histories/mutation.ts';
import { isUndone } from './undos.ts';
import { isLeased } from '../cache-leases/leased-keys.ts';
import { isFilled } from '../gateways/fillers.ts';
import { isAging } from '../failover/freshness-clients.ts';
import { isShared } from '../gateways/contending-gateways.ts';
import { isRenewed } from './renewals.ts';

export function checkSet(records: readonly HistoryRecord[], lineages: Lineages): CheckReport {
  const mutations = records.filter(isMutation);
  const reads = records.filter(isAnsweredRead);
  const sent = new Map(
    mutations.flatMap((record) => (record.value === null ? [] : [[record.value, record] as const])),
  );
  const violations = [
    ...mutations.filter(isStored).flatMap((record) => judgeStored(record, lineages)),
    ...lossesBeyondAccepted(lineages),
    ...wrongSalvage(lineages),
    ...acknowledgedAfterAll(mutations, lineages),
    ...reads.flatMap((read) => judgeSeen(read, sent, lineages)),
    ...judgeLog(sent, lineages),
    ...judgeDeletes(mutations, lineages),
  ];
  return { checkedCount: mutations.filter(isStored).length, violations };
}

function judgeStored(record: MutationRecord, lineages: Lineages): readonly Violation[] {
  const { value, position } = record;
  const survives =
    value === null
      ? position === null || lineages.survives(position)
      : lineages.lsnOfValue(value) !== undefined;
  if (survives) return [];
  if (position === null) {
    return [
      violation(
        'lost',
        `it is not in the log, and its answer told no position: ${describeRecord(record)}`,
        record,
      ),
    ];
  }
  const { by, forkLsn } = lineages.leftBehind(position);
  const complaint =
    complaintAbout(record, by, forkLsn, lineages) ??
    (isSetAside(record, lineages) ? undefined : 'it is in no salvage file');
  if (complaint === undefined) return [];
  return [violation('lost', `it is not in the log: ${complaint}: ${describeRecord(record)}`, record)];
}

/** Why this epoch had no right to leave the write behind; undefined where it had. */
function complaintAbout(
  record: MutationRecord,
  by: OpenedEpoch | undefined,
  forkLsn: number,
  lineages: Lineages,
): string | undefined {
  const { lsn } = record.position!;
  if (by === undefined || lsn <= forkLsn) return 'no promotion left it behind';
  const name = `epoch ${by.epoch.number}, which began after LSN ${forkLsn}`;
  // Of two nodes, one can be promoted while the primary lives and can't be found. What each takes then, a
  // later switchover on the other side knows nothing of.
  const own = lineages.epochOf(record.position!);
  const isBeside = own?.begin === 'failover' && own.firstLsn === forkLsn + 1 && by.firstLsn > own.firstLsn;
  if ((by.begin === 'switchover' && !isBeside) || by.begin === 'first') {
    return `${name} (${by.begin}) may not leave anything behind`;
  }
  // Left behind by an unforced promotion directly, and by a forced one later: the first is guilty all the
  // same.
  const unforced = lineages.truth.epochs.filter(
    (opened) =>
      opened.begin !== 'forced' &&
      opened.parent?.id === lineages.epochOf(record.position!)?.epoch.id &&
      opened.firstLsn <= lsn,
  );
  const switchover = unforced.find(({ begin }) => begin === 'switchover');
  if (switchover !== undefined) {
    return `epoch ${switchover.epoch.number} (switchover) may not leave anything behind`;
  }
  // Each of those that confirmed it may have been one whose disk was lost afterwards.
  const decidedAt = Math.min(...[by, ...unforced].map(({ openedAt }) => openedAt));
  if (
    confirmations(record) <=
    lineages.ruinsAfter(
      record.endedAt ?? record.invokedAt,
      lineages.epochOf(record.position!)?.nodeId,
      decidedAt,
    )
  ) {
    return undefined;
  }
  const wasForgotten = ({ begin, forgottenAt }: OpenedEpoch): boolean =>
    begin === 'failover' && forgottenAt !== undefined && forgottenAt < (record.endedAt ?? record.invokedAt);
  if ([by, ...unforced].every(wasForgotten)) return undefined;
  if (unforced.length > 0) {
    return (
      `epoch ${unforced[0]!.epoch.number} (${unforced[0]!.begin}) was not forced, ` +
      `and ${confirmations(record)} replicas had confirmed it`
    );
  }
  if (by.begin !== 'forced') {
    return `${name} (${by.begin}) was not forced, and ${confirmations(record)} replicas had confirmed it`;
  }
  if (by.acceptedLoss === null) {
    return by.safeAck !== null && confirmations(record) >= by.safeAck
      ? `${name}, said that writes confirmed by ${by.safeAck} replicas are safe`
      : undefined;
  }
  if (by.announcedLsn === null) {
    return lsn - forkLsn > by.acceptedLoss
      ? `${name}, was to give up ${by.acceptedLoss} operations at most`
      : undefined;
  }
  return lsn > by.announcedLsn
    ? `${name}, did not count it, and ${confirmations(record)} replicas had confirmed it`
    : undefined;
}

function isSetAside(record: MutationRecord, lineages: Lineages): boolean {
  const { value, key } = record;
  const position = record.position!;
  if (value !== null && lineages.isSalvaged(value)) return true;
  const text = formatPosition(position);
  if (
    value === null &&
    lineages
      .salvagedWritesOf(key)
      .some((write) => write.value === null && formatPosition(write.position) === text)
  ) {
    return true;
  }
  if (lineages.isRuined(lineages.epochOf(position)?.nodeId)) return true;
  return lineages.truth.salvage.some(
    (file) => !file.isComplete && lineages.includes(file.throughPosition, position),
  );
}

function lossesBeyondAccepted(lineages: Lineages): readonly Violation[] {
  return lineages.truth.epochs.flatMap(({ epoch, begin, firstLsn, announcedLsn, acceptedLoss }) => {
    const given = announcedLsn === null ? 0 : announcedLsn - (firstLsn - 1);
    if (begin !== 'forced' || acceptedLoss === null || given <= acceptedLoss) return [];
    return [
      violation(
        'loss-beyond-accepted',
        `epoch ${epoch.number} began after LSN ${firstLsn - 1} though LSN ${announcedLsn} had been ` +
          `announced: ${given} operations given up, accepted were ${acceptedLoss}`,
      ),
    ];
  });
}

function wrongSalvage(lineages: Lineages): readonly Violation[] {
  // A node can't foresee that the epoch for which it sets its tail aside will itself be lost, and that the next
  // primary will have that tail.
  const isForLostEpoch = ({ forkLsn, throughPosition }: SalvageFile): boolean =>
    lineages.truth.epochs.some(
      ({ epoch, firstLsn }) =>
        firstLsn === forkLsn + 1 &&
        epoch.number > throughPosition.epochNumber &&
        !lineages.survives({ epochNumber: epoch.number, epochTag: epochTagOf(epoch.id), lsn: firstLsn }),
    );
  return lineages.truth.salvage.flatMap((file) =>
    file.operations
      .filter(({ position }) => lineages.survives(position) && !isForLostEpoch(file))
      .map(({ position, operation }) =>
        violation(
          'wrong-salvage',
          `${file.name} of ${file.nodeId} holds a ${operation.kind} of ${operation.key} at ` +
            `${formatPosition(position)}, which survives`,
        ),
      ),
  );
}

/**
 * A tail that was set aside as unacknowledged raises no alert, so it must hold no write that succeeded.
 * A node can't always know that if another node has lost its disk.
 */
function acknowledgedAfterAll(
  mutations: readonly MutationRecord[],
  { truth }: Lineages,
): readonly Violation[] {
  if (truth.ruins.length > 0) return [];
  const positions = new Set(
    truth.salvage
      .filter(({ isUnacknowledged }) => isUnacknowledged === true)
      .flatMap(({ operations }) => operations.map(({ position }) => formatPosition(position))),
  );
  return mutations
    .filter(
      ({ outcome, position }) =>
        outcome === 'ok' && position !== null && positions.has(formatPosition(position)),
    )
    .map((record) =>
      violation('lost-in-silence', `it was set aside as unacknowledged: ${describeRecord(record)}`, record),
    );
}

function judgeSeen(
  read: ReadRecord,
  sent: ReadonlyMap<string, MutationRecord>,
  lineages: Lineages,
): readonly Violation[] {
  const { value, key } = read;
  if (value === null) return [];
  const write = sent.get(value);
  const complaint = phantomReason(key, write);
  if (complaint !== undefined) return [violation('phantom', `${complaint}: ${describeRecord(read)}`, read)];
  if (read.endedAt !== null && read.endedAt < write!.invokedAt) {
    return [
      violation(
        'phantom',
        `it was read before it was sent: ${describeRecord(read)}; ${describeRecord(write!)}`,
        read,
        write!,
      ),
    ];
  }
  if (lineages.lsnOfValue(value) !== undefined || lineages.isSalvaged(value)) return [];
  const opened = read.position === null ? undefined : lineages.epochOf(read.position);
  const mayBeGone =
    opened !== undefined &&
    !lineages.survives(read.position!) &&
    (lineages.isRuined(opened.nodeId) || lineages.truth.salvage.some((file) => !file.isComplete));
  return mayBeGone
    ? []
    : [
        violation(
          'lost',
          `it was read once, and is neither in the log nor in a salvage file: ${describeRecord(read)}`,
          read,
        ),
      ];
}

function judgeLog(sent: ReadonlyMap<string, MutationRecord>, lineages: Lineages): readonly Violation[] {
  const violations: Violation[] = [];
  const seen = new Map<string, string>();
  const judge = (key: string, value: string, where: string): void => {
    const write = sent.get(value);
    const complaint = phantomReason(key, write);
    if (complaint !== undefined) {
      violations.push(
        violation(
          'phantom',
          `${complaint}: ${key} = ${JSON.stringify(value)} ${where}`,
          ...(write === undefined ? [] : [write]),
        ),
      );
    }
  };
  for (const logged of lineages.truth.log) {
    const { operation } = logged;
    if (operation.kind !== 'put' || hasOwnCheck(operation.key)) continue;
    const where = `at ${formatPosition(lineages.positionOf(logged))} of the log`;
    judge(operation.key, labelOf(operation.value), where);
    const other = seen.get(labelOf(operation.value));
    if (other !== undefined) {
      violations.push(
        violation(
          'duplicate',
          `${operation.key} = ${JSON.stringify(labelOf(operation.value))} is ${other} and ${where}`,
          ...recordsOf(sent.get(labelOf(operation.value))),
        ),
      );
    }
    seen.set(labelOf(operation.value), where);
  }
  for (const file of lineages.truth.salvage) {
    for (const { position, operation } of file.operations) {
      if (operation.kind !== 'put' || hasOwnCheck(operation.key)) continue;
      const where = `at ${formatPosition(position)} in ${file.name} of ${file.nodeId}`;
      judge(operation.key, labelOf(operation.value), where);
      const other = seen.get(labelOf(operation.value));
      if (other !== undefined && !lineages.survives(position)) {
        violations.push(
          violation(
            'duplicate',
            `${operation.key} = ${JSON.stringify(labelOf(operation.value))} is ${other} and ${where}`,
            ...recordsOf(sent.get(labelOf(operation.value))),
          ),
        );
      }
    }
  }
  return violations;
}

/** Every delete in the log has somebody who asked for it, and every one that was answered is there. */
function judgeDeletes(mutations: readonly MutationRecord[], lineages: Lineages): readonly Violation[] {
  const asked = Map.groupBy(
    mutations.filter(({ kind }) => kind === 'delete'),
    ({ key }) => key,
  );
  const keys = new Set([
    ...asked.keys(),
    ...lineages.truth.log.flatMap(({ operation }) => (operation.kind === 'delete' ? [operation.key] : [])),
  ]);
  return [...keys].flatMap((key) => {
    if (hasOwnCheck(key)) return [];
    const deletes = asked.get(key) ?? [];
    const logged = lineages.survivingWritesOf(key).filter(({ value }) => value === null).length;
    const setAside = lineages.salvagedWritesOf(key).filter(({ value }) => value === null).length;
    const possible = deletes
      .filter(mayBeStored)
      .filter(({ position }) => position === null || lineages.survives(position));
    const stored = deletes
      .filter(isStored)
      .filter(({ position }) => position === null || lineages.survives(position));
    const withoutPosition = stored.filter(({ position }) => position === null);
    if (logged > possible.length) {
      return [
        violation(
          'phantom',
          `the log holds ${logged} deletes of ${key}, ` +
            `but only ${possible.length} were asked for that can be there`,
          ...possible,
        ),
      ];
    }
    const mayBeGone =
      lineages.truth.ruins.length > 0 || lineages.truth.salvage.some((file) => !file.isComplete);
    if (withoutPosition.length > 0 && !mayBeGone && stored.length > logged + setAside) {
      return [
        violation(
          'lost',
          `${stored.length} deletes of ${key} were answered, ` +
            `but log and salvage files hold only ${logged + setAside}: ` +
            withoutPosition.map(describeRecord).join('; '),
          ...withoutPosition,
        ),
      ];
    }
    return [];
  });
}

function hasOwnCheck(key: string): boolean {
  return [isCounter, isLock, isUndone, isRenewed, isLeased, isShared, isFilled, isAging].some((owns) =>
    owns(key),
  );
}

function recordsOf(record: MutationRecord | undefined): readonly MutationRecord[] {
  return record === undefined ? [] : [record];
}
