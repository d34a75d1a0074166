import { sleep } from '../../../env/time/clock.ts';
import { type Arguments, parseInteger } from '../../evaluator/commands/command.ts';
import { type Reply, ReplyError } from '../../evaluator/resp/reply.ts';
import type { Session } from './session.ts';

const POLL_MS = 50;

/**
 * WAIT replicas timeout
 *
 * Replies with the number of replicas that have synced all earlier writes. With a timeout of 0, it waits
 * until the requested number is reached.
 */
export async function waitForReplicas(
  { context, caller, connection }: Session,
  [replicas, timeout]: Arguments,
): Promise<Reply> {
  const { clock, cluster } = context;
  const wantedCount = Number(parseInteger(replicas));
  const timeoutMs = Number(parseInteger(timeout, 'ERR timeout is not an integer or out of range'));
  if (timeoutMs < 0) throw new ReplyError('ERR timeout is negative');
  const endMs = timeoutMs === 0 ? Infinity : clock.monotonicMs() + timeoutMs;
  for (;;) {
    const count = await caller.call('read', (options) => cluster.countCopies(wantedCount, options));
    const leftMs = endMs - clock.monotonicMs();
    if (count >= wantedCount || leftMs <= 0) return count;
    // Reply with an error, not the count so far: a client that waits without a timeout takes any count for
    // success.
    if (connection.isEnding) {
      throw new ReplyError('ERR the gateway is stopping: too few replicas have confirmed');
    }
    await caller.wait(() => sleep(clock, Math.min(POLL_MS, leftMs)));
  }
}
