/**
 * Keeps reads from passing over a fill, which the primary has answered before its sync: see write/fills/README.md.
 *
 * The primary syncs such a fill before it answers a read of its key. A replica knows no fills. So it sends the keys
 * that it misses to the primary (position-questions.ts), and waits until it has reached the position in the answer.
 */
import type { ShiplogError } from '../base/errors.ts';
import { expectedError, isShiplogError } from '../base/errors.ts';
import { PeerCalls } from '../cluster/peers/peer-calls.ts';
import { TransportError } from '../env/network/transport.ts';
import type { Position } from '../protocol/position.ts';
import type { ReadKeys } from '../write/fills/unshown-fills.ts';
import type { ReadService } from './read-service.ts';
import type { WriteRouter } from './write-router.ts';
import { Component } from '../cluster/component.ts';
import type { ServiceState } from './service-state.ts';
import { askFillsPosition } from './position-questions.ts';

type PositionReads = Pick<ReadService, 'visiblePosition' | 'waitFor'>;
type Routing = Pick<WriteRouter, 'followedPrimaryUrl'>;

/** A replica waits this long for the primary, and again for the log. Clients try another node after twice that. */
const WAIT_MS = 900;

/** Keeps reads from passing over a write that the primary has answered before its sync: see write/fills/README.md. */
export class FillReads extends Component<ServiceState> {
  readonly #reads: PositionReads;
  readonly #routing: Routing;
  readonly #calls: PeerCalls;

  constructor(shared: ServiceState, reads: PositionReads, routing: Routing) {
    super(shared);
    this.#reads = reads;
    this.#routing = routing;
    this.#calls = new PeerCalls(shared.environment);
  }

  /** If this is false, no read has to wait. */
  get mayExist(): boolean {
    const target = this.shared.generation.current;
    return target !== undefined && (target.fillRules.hasBounds || target.groupCommit.hasUnshownFill());
  }

  /**
   * Returns undefined if this node shows all fills of these keys. Otherwise the promise resolves when it does.
   * @param asksPrimary makes a replica ask the primary. Otherwise a replica does not wait.
   * @throws ShiplogError `not-in-step`, through the promise, if the primary does not answer in time.
   */
  untilShown(read: ReadKeys, asksPrimary: boolean): Promise<void> | undefined {
    const target = this.shared.generation.current;
    if (target === undefined) return undefined;
    const { groupCommit, fillRules } = target;
    if (groupCommit.hasUnshownFill(read)) return new Promise((resolve) => groupCommit.whenFlushed(resolve));
    if (!asksPrimary) return undefined;
    const url = this.#routing.followedPrimaryUrl();
    if (url === undefined && !this.shared.step.mayBeStale) return undefined;
    const covered = fillRules.covered(read);
    return covered && (url === undefined ? Promise.reject(unseenFill()) : this.#catchUpWith(url, covered));
  }

  /** Answers a replica with a position that includes the fills of these keys. */
  async fillsPosition(read: ReadKeys): Promise<Position> {
    await this.untilShown(read, false);
    return this.#reads.visiblePosition();
  }

  async #catchUpWith(url: string, read: ReadKeys): Promise<void> {
    try {
      const position = await askFillsPosition(this.#calls, url, read, WAIT_MS);
      if (position !== undefined) await this.#reads.waitFor(position, WAIT_MS);
    } catch (error) {
      if (!(error instanceof TransportError || isShiplogError(error))) throw error;
      // The primary may have synced the fill, and return with it. Only a cluster without leases accepts that miss.
      const { step } = this.shared;
      if (step.isInStep || step.mayBeStale) throw unseenFill();
    }
  }
}

function unseenFill(): ShiplogError {
  return expectedError('not-in-step', 'the primary may be syncing a new entry that this read has to show');
}
