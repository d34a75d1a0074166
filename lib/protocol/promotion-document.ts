/** What `POST /promote` is asked, and what it answers while it runs: one JSON document a line. */
import type { EpochRef } from './epoch-history.ts';
import { ShiplogError } from '../base/errors.ts';

export interface PromoteOptions {
  /** Override what makes a failover refuse, within `acceptLoss`. */
  readonly force: boolean;
  /**
   * Most operations that may be given up, counted from the highest position that anyone announced. A number
   * covers none that can't be counted.
   */
  readonly acceptLoss: number | 'unknown' | null;
  /** Say what would happen, and do nothing. */
  readonly isDryRun: boolean;
  /** What somebody agreed to: anything riskier is refused. Absent where any kind will do. */
  readonly expectKind?: PromotionKind | undefined;
}

/** In the order of what may be lost: `none`, `switchover`, `failover`, `forced`. */
export type PromotionKind = 'switchover' | 'failover' | 'forced' | 'none';

export interface PlannedMember {
  readonly nodeId: string;
  readonly name: string;
  readonly url: string;
  /** Null where it did not answer. */
  readonly role: string | null;
  readonly state: string | null;
  readonly position: string | null;
  /** Operations that the target has and it lacks (negative: it has more); null where not comparable. */
  readonly behindTarget: number | null;
}

export interface PromotionPlan {
  /** `none`: the target is the primary already. */
  readonly kind: PromotionKind;
  readonly target: PlannedMember;
  readonly primary: PlannedMember | null;
  /** All members, target and primary included. */
  readonly members: readonly PlannedMember[];
  /** What stands against it; null = nothing that can be seen from here. */
  readonly refusal: PromotionRefusal | null;
  /** What the operator should know, e.g. which acknowledged writes may be given up. */
  readonly warnings: readonly string[];
}

export interface PromotionRefusal {
  readonly code: string;
  readonly message: string;
  /** URL of the node that should be promoted instead. */
  readonly betterUrl: string | null;
  /** Exact command that goes on: on the better node, or with the override. */
  readonly command: string | null;
}

export type PromotionStep =
  'collecting-promises' | 'stopping-writes' | 'catching-up' | 'opening' | 'announcing';

export interface PromotionOutcome {
  readonly type: 'promoted';
  readonly kind: PromotionKind;
  readonly epoch: EpochRef;
  /** Position of the epoch-begin record. */
  readonly position: string;
  readonly nodeId: string;
  readonly url: string;
  /** Positions that are known to be given up: after the first, through the second. */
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
 * @param text the body of the request, which may be empty.
 * @throws ShiplogError `bad-json`, `bad-request`.
 */
export function promoteOptionsIn(text: string): PromoteOptions {
  let content: Record<string, unknown>;
  try {
    content = text === '' ? {} : (JSON.parse(text) as Record<string, unknown>);
  } catch (error) {
    throw new ShiplogError('bad-json', 'the body is not JSON', { cause: error });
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
