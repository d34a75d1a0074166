/** Executes an operator's pause or resume: saves it on this node, and spreads it to the members. */
import { ShiplogError } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { sleep } from '../../env/time/clock.ts';
import type { FailoverPauseOutcome } from '../../protocol/failover-document.ts';
import type { PeerState } from '../peers/peer-state.ts';
import type { Member } from '../membership/member-list.ts';
import { type Pause, isLaterPause } from '../record/pause.ts';
import type { FailoverState } from './failover-state.ts';

const ASK_AGAIN_MS = 100;
/** A member that this node can't reach still learns of the change from its next report to the primary. */
const SPREAD_TIMEOUT_MS = 2 * LIMITS.heartbeatIntervalMs;

export async function switchPause(shared: FailoverState, isPaused: boolean): Promise<FailoverPauseOutcome> {
  const { clock, logger, facts, members, coordinator, file, register } = shared;
  if (facts.replicaRole === 'read-replica') {
    const urls = members.all.map(({ url }) => url).join(', ');
    throw new ShiplogError(
      'bad-request',
      `a read replica has no part in failover, so send the command to a member: ${urls}`,
    );
  }
  const ask = (asked: readonly Member[]): Promise<ReadonlyMap<string, PeerState>> =>
    coordinator.peers.askStates(asked.map(({ url }) => url));
  let unreached = members.all.filter(({ nodeId }) => nodeId !== facts.nodeId);

  // Learn of the latest change first, because the new one needs a higher count.
  await Promise.all([ask(unreached), register.read()]);
  if (file.pause.isPaused !== isPaused) file.notePause({ isPaused, count: file.pause.count + 1 });
  const { pause } = file;
  await file.save();
  logger.info(`an operator has ${isPaused ? 'paused' : 'resumed'} automatic failover`);

  const isRecorded = (): boolean => register.known === null || !isLaterPause(pause, register.known.pause);
  for (const endMs = clock.monotonicMs() + SPREAD_TIMEOUT_MS; clock.monotonicMs() < endMs;) {
    const answers = await ask(unreached);
    unreached = unreached.filter(({ nodeId }) => !hasStored(answers.get(nodeId), pause));
    if (!isRecorded()) await register.read();
    if (unreached.length === 0 && isRecorded()) break;
    await sleep(clock, ASK_AGAIN_MS);
  }
  return { isPaused, unreached: unreached.map(({ name }) => name) };
}

/** A member without an arbiter never takes over by itself, so it has nothing to store. */
function hasStored(answer: PeerState | undefined, pause: Pause): boolean {
  return (
    answer !== undefined && (answer.failover === undefined || !isLaterPause(pause, answer.failover.pause))
  );
}
