/**
 * Keeps the clients of a primary with an arbiter from depending on writes that a failover may discard.
 *
 * A client hands the position of each read back as `min`. If a failover discards that position, the client's
 * next read fails. A busy primary always has writes that the holders lack, so two rules apply:
 * - A read reports no later position than it needs to.
 * - A read that sees such a write waits for the holders, even if the primary is cut off from them.
 */
import { expectedError } from '../../base/errors.ts';
import { sleep } from '../../env/time/clock.ts';
import type { ClusterOptions } from '../cluster-options.ts';
import type { CurrentGeneration } from '../current-generation.ts';
import { servesReads } from '../role-machine.ts';
import type { Role } from '../role.ts';

/**
 * Reads stop waiting once the holders have confirmed nothing for this long. That is longer than a failover
 * takes. If the primary is still cut off then, a read with the warning `alone` is better than none.
 */
const STALL_MS_MAX = 5_000;
const POLL_INTERVAL_MS = 10;

export interface ReplicatedReadsOptions {
  readonly node: Pick<ClusterOptions, 'environment' | 'name'>;
  readonly role: Pick<Role, 'state'>;
  readonly generation: Pick<CurrentGeneration, 'engine' | 'downstream'>;
}

export class ReplicatedReads {
  readonly #options: ReplicatedReadsOptions;
  /** The value of `replicatedLsn` at which reads last had to wait, and since when they have waited there. */
  #stall = { lsn: -1, sinceMs: 0 };

  constructor(options: ReplicatedReadsOptions) {
    this.#options = options;
  }

  get replicatedLsn(): number {
    return this.#options.generation.downstream?.leases.replicatedLsn ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Waits until every holder has the log through `lsn`, or until the holders have stalled for too long.
   * @param applying the wait for the replicas that are in step. Usually they include all holders.
   * @throws ShiplogError `not-ready` if this node learns meanwhile that another node has taken over.
   */
  async untilReplicated(lsn: number, applying: Promise<unknown>): Promise<void> {
    const { node, role, generation } = this.#options;
    const position = generation.engine?.history.positionOf(lsn);
    await applying;
    while (lsn > this.replicatedLsn && servesReads(role.state) && !this.#hasStalled()) {
      await sleep(node.environment.clock, POLL_INTERVAL_MS);
    }
    const isKept = position !== undefined && generation.engine?.history.contains(position) === true;
    if (!isKept || !servesReads(role.state)) {
      throw expectedError('not-ready', `${node.name} is no longer the primary: ask another node`);
    }
  }

  #hasStalled(): boolean {
    const nowMs = this.#options.node.environment.clock.monotonicMs();
    const lsn = this.replicatedLsn;
    if (lsn !== this.#stall.lsn) this.#stall = { lsn, sinceMs: nowMs };
    return nowMs - this.#stall.sinceMs >= STALL_MS_MAX;
  }
}
