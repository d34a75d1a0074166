/** The request of `POST /promote`, and the events that it streams back as lines of JSON. */
import type { EpochRef } from './epoch-history.ts';
import { ShiplogError } from '../base/errors.ts';

export interface PromoteOptions {
  /** Proceeds even if a safety check fails. `acceptLoss` still limits the data loss. */
  readonly force: boolean;
  /**
   * How much data the promotion may lose:
   * - null: nothing
   * - a number: at most this many operations, compared with the highest position that any node announced
   * - `'unknown'`: any amount, even if it can't be measured
   */
  readonly acceptLoss: number | 'unknown' | null;
  /** If true, the node only reports the plan and changes nothing. */
  readonly isDryRun: boolean;
  /** The riskiest kind of promotion that the operator has agreed to. By default, every kind is allowed. */
  readonly expectKind?: PromotionKind | undefined;
}

/**
 * The kinds of promotion, from the safest to the most likely to lose data:
 *
 *   none         The node is the primary already.
 *   switchover   The primary is running, and hands over its role.
 *   failover     The node takes over without a handover.
 *   forced       The operator overrides a failed safety check.
 */
export type PromotionKind = 'switchover' | 'failover' | 'forced' | 'none';

export interface PlannedMember {
  readonly nodeId: string;
  readonly name: string;
  readonly url: string;
  /** The member's role, or null if the member did not respond. */
  readonly role: string | null;
  readonly state: string | null;
  readonly position: string | null;
  /**
   * How many operations this member is behind the node to be promoted (negative if it is ahead). Null if
   * their positions can't be compared.
   */
  readonly behindTarget: number | null;
}

export interface PromotionPlan {
  readonly kind: PromotionKind;
  readonly target: PlannedMember;
  readonly primary: PlannedMember | null;
  /** All members of the cluster, including the current primary and the node to be promoted. */
  readonly members: readonly PlannedMember[];
  /** Why the promotion would be refused, or null if the node that made this plan knows of no reason. */
  readonly refusal: PromotionRefusal | null;
  /** Warnings for the operator, such as which acknowledged writes may be lost. */
  readonly warnings: readonly string[];
  /**
   * Present if acknowledged writes may be lost: those after this time (ISO 8601), or after this position if no
   * time is known.
   */
  readonly mayLoseAfter?: string;
}

export interface PromotionRefusal {
  readonly code: string;
  readonly message: string;
  /** URL of the node that should be promoted instead. */
  readonly betterUrl: string | null;
  /**
   * The command that the operator can try next: it promotes a better suited node, or overrides the refusal.
   * Spaces separate its words, which are not quoted: `shiplog promote` adds its own flags, and quotes them all.
   */
  readonly command: string | null;
}

export type PromotionStep =
  | 'collecting-promises'
  | 'stopping-writes'
  | 'catching-up'
  | 'opening'
  | 'announcing';

export interface PromotionOutcome {
  readonly type: 'promoted';
  readonly kind: PromotionKind;
  readonly epoch: EpochRef;
  /** Position of the epoch-begin record. */
  readonly position: string;
  readonly nodeId: string;
  readonly url: string;
  /** The range of operations that is known to be lost, or null if there is none. */
  readonly lost: {
    readonly afterPosition: string;
    readonly throughPosition: string;
    readonly operations: number;
  } | null;
  readonly warnings: readonly string[];
}

export type PromoteEvent =
  | { readonly type: 'plan'; readonly plan: PromotionPlan }
  | { readonly type: 'step'; readonly step: PromotionStep; readonly message: string }
  | ({ readonly type: 'refused' } & PromotionRefusal)
  | PromotionOutcome;

const KINDS: ReadonlySet<unknown> = new Set<PromotionKind>(['none', 'switchover', 'failover', 'forced']);

/**
 * Parses the options of `POST /promote`.
 * @param text the body of the request, which may be empty.
 * @throws ShiplogError `bad-json`, `bad-request`.
 */
export function promoteOptionsIn(text: string): PromoteOptions {
  let content: Record<string, unknown> | null;
  try {
    content = text === '' ? {} : (JSON.parse(text) as Record<string, unknown> | null);
  } catch (error) {
    throw new ShiplogError('bad-json', 'the body is not JSON', { cause: error });
  }
  if (content === null) {
    throw new ShiplogError('bad-request', 'the body is null, expected an object or no body');
  }
  const { force = false, dryRun = false, acceptLoss = null, expectKind, ...unknown } = content;
  const isLoss =
    acceptLoss === null ||
    acceptLoss === 'unknown' ||
    (Number.isSafeInteger(acceptLoss) && (acceptLoss as number) >= 0);
  const isKind = expectKind === undefined || KINDS.has(expectKind);
  if (
    typeof force !== 'boolean' ||
    typeof dryRun !== 'boolean' ||
    !isLoss ||
    !isKind ||
    Object.keys(unknown).length > 0
  ) {
    throw new ShiplogError(
      'bad-request',
      'expected {"force": boolean, "acceptLoss": number, "unknown" or null, "dryRun": boolean, ' +
        '"expectKind": "none", "switchover", "failover" or "forced"}, each optional',
    );
  }
  return {
    force,
    isDryRun: dryRun,
    acceptLoss: acceptLoss as number | 'unknown' | null,
    expectKind: expectKind as PromotionKind | undefined,
  };
}
