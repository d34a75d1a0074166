/** Does this frame continue this history? Asked of every frame, from a file or from a peer. */
import type { EpochHistory, EpochRef, LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { ControlOperation, EpochEndOperation } from '../../protocol/operation.ts';

/**
 * The history after a frame that follows it. An epoch-begin record has to name the end of its parent
 * as it is: the LSN before it and, where the caller knows it, the chain there.
 * @param control the record that the frame is, if it is one.
 * @throws ShiplogError `history-diverged` where the frame's epoch does not fit.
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
 * The epoch-end record with which the log now ends, if it does. After one, the log takes nothing but
 * an epoch-begin record: neither from a restarted primary nor from a peer. Only a log that was handed
 * over can begin an epoch by switchover (which can't be said where what came before was not read).
 * @throws ShiplogError `history-diverged` where the frame does not fit.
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
