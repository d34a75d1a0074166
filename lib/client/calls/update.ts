/**
 * Implements `Client.update` as a read and a conditional write. After a conflict, the primary reserves the key
 * and sends its current value. Without a reservation, the update pauses and reads again.
 */
import { reservationLengthFor } from '../../protocol/reservation-document.ts';
import type { CallOptions, ReadValue, SetOptions } from '../call-types.ts';
import { PreconditionFailed } from '../errors.ts';
import type { Session } from '../session.ts';
import { type Deadline, sleep } from '../time/deadline.ts';
import { RUNTIME_TIMERS } from '../time/timers.ts';
import { VALUE } from './arguments.ts';
import { batch, batchCondition } from './calls.ts';
import { type GrantedReservation, withReservation, reservationIn } from './key-reservation.ts';

/** Says how an update gets a value of its type. */
export interface UpdateReader<Value> {
  entry(key: string, options: CallOptions): Promise<ReadValue<Value> | undefined>;
  /** Returns undefined if the bytes are no value of this type. */
  valueIn(bytes: Uint8Array): Value | undefined;
}

export interface Update<Value> extends Pick<SetOptions, 'ttl' | 'ack'> {
  readonly key: string;
  readonly change: (value: Value | undefined) => Value | Promise<Value>;
}

const FIRST_PAUSE_MS = 2;
const PAUSE_MS_MAX = 100;

/** Waits for the program's earlier updates of the key, and then runs this update. Returns the new value. */
export async function updateWithReservation<Value extends string | Uint8Array>(
  session: Session,
  reader: UpdateReader<Value>,
  update: Update<Value>,
  deadline: Deadline,
): Promise<Value> {
  const leaveQueue = await session.nodes.updateQueue.enter(update.key, deadline);
  if (leaveQueue === undefined) {
    throw deadline.errorOf('nothing was written: earlier updates of the key in this program took too long');
  }
  // A `change` function that never returns must not block later updates for ever.
  deadline.onEnd(leaveQueue);
  try {
    return await runUpdate(session, reader, update, deadline);
  } finally {
    leaveQueue();
  }
}

async function runUpdate<Value extends string | Uint8Array>(
  session: Session,
  reader: UpdateReader<Value>,
  { key, change, ttl = 'keep', ack }: Update<Value>,
  deadline: Deadline,
): Promise<Value> {
  let reservation: GrantedReservation | undefined;
  for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
    const found = await currentRow(key, reservation, reader, deadline);
    const startMs = RUNTIME_TIMERS.monotonicMs();
    const value = await change(found?.value);
    VALUE(value, 'the result of change');
    if (deadline.isOver) throw deadline.errorOf('nothing was written: the update took too long');
    const lengthMs = reservationLengthFor(RUNTIME_TIMERS.monotonicMs() - startMs);
    const write = batch(
      [{ set: key, value, ttl, ...batchCondition({ ifPosition: found?.position ?? null }) }],
      { ack },
    );
    try {
      // The update joins the write order only now, because `change` may itself wait for a write of the key.
      const call = withReservation(write, { lengthMs, id: reservation?.id });
      await session.inOrder({ written: [key] }, deadline, () => session.send(call, deadline));
      return value;
    } catch (error) {
      if (!(error instanceof PreconditionFailed) || pauseMs > deadline.leftMs) throw error;
      reservation = reservationIn(error);
    }
    if (reservation === undefined) await sleep(Math.random() * pauseMs, deadline.signal);
  }
}

/** Uses the row that the primary sent with the key reservation, if there is one. Otherwise reads the row. */
async function currentRow<Value>(
  key: string,
  reservation: GrantedReservation | undefined,
  reader: UpdateReader<Value>,
  deadline: Deadline,
): Promise<ReadValue<Value> | undefined> {
  const row = reservation?.rows.get(key);
  const value = row && reader.valueIn(row.value);
  if (value !== undefined) return { ...row!, value };
  return reader.entry(key, { signal: deadline.signal, timeout: deadline.leftDuration });
}
