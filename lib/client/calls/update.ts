/** Implements `Client.update` as a read and a conditional write, which are repeated after a conflict. */
import type { CallOptions, ReadValue, SetOptions, Written } from '../call-types.ts';
import { PreconditionFailed } from '../errors.ts';
import type { KeyQueue } from '../queues/key-queue.ts';
import { type Deadline, sleep } from '../time/deadline.ts';

/** The methods of `Client` that an update needs. */
export interface UpdateClient<Value> {
  entry(key: string, options: CallOptions): Promise<ReadValue<Value> | undefined>;
  set(key: string, value: Value, options: SetOptions & CallOptions): Promise<Written>;
}

export interface Update<Value> extends Pick<SetOptions, 'ttl' | 'ack'> {
  readonly key: string;
  readonly change: (value: Value | undefined) => Value | Promise<Value>;
}

const FIRST_PAUSE_MS = 2;
const PAUSE_MS_MAX = 100;

/** Waits for the program's earlier updates of the key, and then runs this update. Returns the new value. */
export async function updateInTurn<Value>(
  db: UpdateClient<Value>,
  queue: KeyQueue,
  update: Update<Value>,
  deadline: Deadline,
): Promise<Value> {
  const leaveQueue = await queue.enter(update.key, deadline);
  if (leaveQueue === undefined) {
    throw deadline.errorOf('nothing was written: earlier updates of the key in this program took too long');
  }
  // A `change` function that never returns must not block later updates for ever.
  deadline.onEnd(leaveQueue);
  try {
    return await runUpdate(db, update, deadline);
  } finally {
    leaveQueue();
  }
}

async function runUpdate<Value>(
  db: UpdateClient<Value>,
  { key, change, ttl = 'keep', ack }: Update<Value>,
  deadline: Deadline,
): Promise<Value> {
  const { signal } = deadline;
  for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(2 * pauseMs, PAUSE_MS_MAX)) {
    const found = await db.entry(key, { signal, timeout: deadline.leftDuration });
    const value = await change(found?.value);
    if (deadline.isOver) throw deadline.errorOf('nothing was written: the update took too long');
    try {
      const ifPosition = found?.position ?? null;
      await db.set(key, value, { ttl, ack, ifPosition, signal, timeout: deadline.leftDuration });
      return value;
    } catch (error) {
      if (!(error instanceof PreconditionFailed) || pauseMs > deadline.leftMs) throw error;
    }
    await sleep(Math.random() * pauseMs, signal);
  }
}
