/**
 * Keeps a primary that has crashed while it streamed early from giving out a position twice. The primary may
 * stay in its epoch only if no member can have a group that its own log lacks. Otherwise it opens a new epoch.
 */
import { randomId } from '../../../env/random.ts';
import { planClaim } from '../../epochs/claim-plan.ts';
import { epochNumbersOf, nextEpochNumber } from '../../epochs/epoch-numbers.ts';
import type { PeerState } from '../../peers/peer-state.ts';
import type { Vote } from '../../votes/vote-book.ts';
import type { FailoverState } from '../failover-state.ts';

/** Tries once to open a new epoch on a node in the state `proving`. The process must be proven. */
export async function renewEpoch(shared: FailoverState, peers: readonly PeerState[]): Promise<void> {
  const { environment, directory, book, facts, coordinator, file, register } = shared;
  // On a copy, or in another arbiter, winning a swap would not show that this node is still the primary.
  const isCopy = directory.isCopy || file.isCopiedSinceBinding(directory.identity);
  if (isCopy || file.formerArbiter !== undefined) return;
  const reading = await register.read();
  if (reading.kind !== 'current') return;
  const isStillAble = (): boolean => facts.state === 'proving';
  await coordinator.exclusivelySoon(
    { kind: 'promotion', activity: 'opening an epoch after a crash' },
    async () => {
      const own = facts.peerState();
      if (!isStillAble() || reading.record.epoch.id !== own.history.current?.id) return;
      const swap = planClaim({ own, peers, reading, known: reading.record, isSwitchover: false });
      if (swap.kind !== 'swap') return;
      const epoch = {
        number: nextEpochNumber(facts, book, epochNumbersOf([own, ...peers])),
        id: randomId(environment.random),
      };
      const vote: Vote = { kind: 'failover', epoch, targetNodeId: own.nodeId, targetUrl: own.url };
      await book.cast(vote);
      const { kind } = await coordinator.succeed({ kind: 'failover', epoch, peers, swap, isStillAble });
      if (kind === 'refused') await coordinator.giveUp(vote);
    },
  );
}
