/** Checks that a frame continues the epoch history. The checks apply to frames from disk and from peers. */
import type { EpochHistory, EpochRef, LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { ControlOperation, EpochEndOperation } from '../../protocol/operation.ts';

/**
 * Returns the epoch history after one more frame. An epoch-begin record must name the LSN just before the
 * frame as the previous epoch's end, and `chainBefore` if that is given.
 * @throws ShiplogError `history-diverged` if the frame's epoch does not continue the history.
 */
export function historyAfter(
  history: EpochHistory,
  frame: { readonly firstLsn: number; readonly epochNumber: number; readonly chainBefore?: number },
  control: ControlOperation | undefined,
): EpochHistory {
  const current = history.current;
  const { firstLsn, chainBefore } = frame;
  if (control?.kind !== 'epoch-begin') {
    if (current?.number === frame.epochNumber) return history;
    throw diverged(
      `LSN ${firstLsn} is of epoch ${frame.epochNumber}, ` +
        `expected ${current?.number ?? 'an epoch-begin record'}`,
    );
  }
  if (control.epoch.number !== frame.epochNumber) {
    throw diverged(
      `the epoch-begin record at LSN ${firstLsn} opens epoch ${control.epoch.number} in a frame of ` +
        `epoch ${frame.epochNumber}`,
    );
  }
  const { epoch, parent, parentEnd } = control;
  const continues =
    parent?.id === current?.id && parent?.number === current?.number && epoch.number > (current?.number ?? 0);
  const isAtEnd =
    parentEnd.lsn === firstLsn - 1 && (chainBefore === undefined || parentEnd.chain === chainBefore);
  if (!continues || !isAtEnd) {
    const expected = { lsn: firstLsn - 1, chain: chainBefore ?? parentEnd.chain };
    throw diverged(
      `epoch ${epoch.number} continues ${nameOf(parent, parentEnd)}, expected ${nameOf(current, expected)}`,
    );
  }
  return history.opened(epoch, parentEnd);
}

/**
 * Checks that an epoch-begin record follows each epoch-end record, and that an epoch-end record precedes each
 * switchover.
 * @param ended the previous record, if that is an epoch-end record.
 * @param isBeforeKnown false if the previous record is unknown. The second rule is then not checked.
 * @returns `control` if it is an epoch-end record.
 * @throws ShiplogError `history-diverged` if a rule is broken.
 */
export function endAfter(
  ended: EpochEndOperation | undefined,
  firstLsn: number,
  control: ControlOperation | undefined,
  isBeforeKnown = true,
): EpochEndOperation | undefined {
  if (ended !== undefined && control?.kind !== 'epoch-begin') {
    throw diverged(
      `LSN ${firstLsn} follows the end of its epoch, ` +
        `expected the epoch-begin record of epoch ${ended.nextEpoch.number}`,
    );
  }
  if (
    isBeforeKnown &&
    ended === undefined &&
    control?.kind === 'epoch-begin' &&
    control.begin === 'switchover'
  ) {
    throw diverged(
      `epoch ${control.epoch.number} begins by switchover at LSN ${firstLsn}, ` +
        'but the epoch before it was not ended',
    );
  }
  return control?.kind === 'epoch-end' ? control : undefined;
}

function nameOf(epoch: EpochRef | null | undefined, end: LogPoint): string {
  return `epoch ${epoch?.number ?? 0} (${epoch?.id ?? 'none'}) at LSN ${end.lsn} with chain ${end.chain}`;
}

function diverged(message: string): ShiplogError {
  return new ShiplogError('history-diverged', message);
}
