/** What a node reports about automatic failover: the `failover` field of `GET /status`. */

/**
 * Why no node could take over if the primary died now:
 *
 *   paused           an operator has paused automatic failover
 *   arbiter-unfit    the arbiter ignores the condition of a swap, so it is not used
 *   arbiter-down     the arbiter does not answer, or refuses
 *   arbiter-differs  a member names another arbiter, or none
 *   no-record        the arbiter holds no leader record of this cluster
 *   record-refused   the arbiter holds an outdated leader record, or that of another cluster
 *   no-successor     no running replica has every acknowledged write and may take over
 */
export const FAILOVER_OBSTACLES = [
  'paused',
  'arbiter-unfit',
  'arbiter-down',
  'arbiter-differs',
  'no-record',
  'record-refused',
  'no-successor',
] as const;

export type FailoverObstacle = (typeof FAILOVER_OBSTACLES)[number];

export interface FailoverStatus {
  /** The arbiter's URL, without secrets. */
  readonly arbiter: string;
  /** True if a replica could take over now, as far as this node knows. `obstacles` is then empty. */
  readonly isPossible: boolean;
  /** Each `reason` is a sentence for an operator, which names the nodes and the error concerned. */
  readonly obstacles: readonly { readonly kind: FailoverObstacle; readonly reason: string }[];
  readonly isPaused: boolean;
  /** The id of the node that this primary would hand over to, pause aside. */
  readonly successorId?: string | undefined;
  /**
   * The fault that makes this node too unhealthy to be the primary, if any. The kinds are `disk-hung`,
   * `disk-full`, `disk-slow`, `table-locked`, `table-damaged` and `no-arbiter`.
   */
  readonly sickness?: { readonly kind: string; readonly reason: string } | undefined;
  /** The latest leader record that this node knows, or null if it knows none. */
  readonly record: FailoverRecordStatus | null;
}

export interface FailoverRecordStatus {
  readonly sequence: number;
  readonly epochNumber: number;
  readonly primaryNodeId: string;
  /** The ids of the holders, including the primary. */
  readonly holders: readonly string[];
}

/** The response to `POST /admin/failover/pause` and `POST /admin/failover/resume`. */
export interface FailoverPauseOutcome {
  readonly isPaused: boolean;
  /** The names of the members that have not stored the change yet. */
  readonly unreached: readonly string[];
}

/** Begins the log line and the remark of `status` about obstacles. */
export const NO_FAILOVER = 'automatic failover is not possible now';
/** A restarted primary logs this while it verifies its data. */
export const NO_WRITES_YET = 'this node takes no writes yet: it may not be the primary';
