/**
 * Makes this node the primary of a new epoch. Every kind of promotion ends here: an operator's, a takeover,
 * an interrupted switchover that is finished, and a cancelled one that is taken back.
 *
 *   claim the epoch in the arbiter ▶ stop following ▶ wait out the old leases ▶ open the epoch ▶ announce it
 *
 * Without an arbiter, the members' votes take the place of the first three steps.
 */
import { isShiplogError } from '../../base/coded-error.ts';
import { ShiplogError } from '../../base/errors.ts';
import type { PromoteOptions, PromotionKind } from '../../protocol/promotion-document.ts';
import type { RoleChanges } from '../role-changes.ts';
import { commitsWrites } from '../role-machine.ts';
import type { Claim, EpochClaims } from './epoch-claims.ts';

/** Describes an epoch that this node wants to open, and on what grounds. */
export interface Candidacy extends Pick<Claim, 'epoch' | 'peers' | 'swap'> {
  readonly kind: Exclude<PromotionKind, 'none'>;
  /** What the operator has allowed, if an operator or the primary has asked for the promotion. */
  readonly consent?: Pick<PromoteOptions, 'force' | 'acceptLoss'>;
  /** The number of operations that the old primary has announced, and that this node lacks. */
  readonly lostCount?: number;
  readonly warnings?: readonly string[];
  /** Is asked after the waits, and ends the promotion if it returns false. */
  readonly isStillAble?: () => boolean;
  /** Is called with a message for the operator if a full disk delays the promotion. */
  readonly onWaiting?: (reason: string) => void;
}

export type SuccessionOutcome =
  /** The epoch is open. Its kind is `forced` if the operator has overridden the leader record. */
  | { readonly kind: Candidacy['kind']; readonly warnings: readonly string[] }
  /** The epoch has not begun, and the caller has to withdraw the votes for it. */
  | { readonly kind: 'refused'; readonly error: ShiplogError };

/**
 * The caller holds the lock for role changes.
 * @throws if the disk fails or the node stops. The next poll or start then finishes or withdraws the
 *   promotion.
 */
export async function succeed(
  shared: RoleChanges,
  candidacy: Candidacy,
  announce: () => Promise<void>,
): Promise<SuccessionOutcome> {
  const { logger, facts, epochs } = shared;
  const { epoch, consent, lostCount = 0 } = candidacy;
  const claims = shared.getPolicy().claims;
  let overridden: string | undefined;
  try {
    if (claims !== undefined) overridden = await claimAndWait(shared, claims, candidacy);
  } catch (error) {
    if (isShiplogError(error, 'promotion-refused')) return { kind: 'refused', error };
    throw error;
  }

  const kind = overridden === undefined ? candidacy.kind : 'forced';
  const warnings = new Set(candidacy.warnings);
  if (overridden !== undefined) warnings.add(`overridden: ${overridden}`);
  const afterLsn = facts.peerState().end.lsn;
  // If the operator's command has disconnected, this message is the only record of the warnings and the loss.
  logger.info('opening an epoch', {
    kind,
    epoch: epoch.number,
    epochId: epoch.id,
    afterLsn,
    announcedLsn: afterLsn + lostCount,
    warnings: [...warnings].join('; '),
  });
  const acceptedLoss = typeof consent?.acceptLoss === 'number' ? consent.acceptLoss : null;
  await epochs.openEpoch(kind, epoch, kind === 'forced' ? acceptedLoss : 0, candidacy.onWaiting);
  // The periodic polls reach any member that misses this announcement.
  void announce();
  return { kind, warnings: [...warnings] };
}

/**
 * Resolves when the leader record names the epoch, and no other node serves fresh reads any more.
 * @returns the record's objection, if the operator has overridden one.
 * @throws ShiplogError `promotion-refused`.
 */
async function claimAndWait(
  { facts, following, fencing }: RoleChanges,
  claims: EpochClaims,
  { kind, epoch, peers, swap, consent, isStillAble }: Candidacy,
): Promise<string | undefined> {
  const isSwitchover = kind === 'switchover';
  const isForced = consent?.force === true && consent.acceptLoss === 'unknown';
  const isRequested = consent !== undefined;
  const overridden = await claims.claim({ epoch, peers, isSwitchover, isForced, isRequested, swap });
  if (!isSwitchover) {
    await following.pause();
    if (!commitsWrites(facts.state)) await fencing.untilIdle();
    await claims.outwaitLeases();
  }
  // If the swap's answer took long, another node may have taken over since, and this log may have its epoch.
  if (isStillAble?.() === false || facts.peerState().history.current!.number >= epoch.number) {
    throw new ShiplogError('promotion-refused', `this node can no longer open epoch ${epoch.number}`);
  }
  return overridden;
}
