/**
 * Keeps reads from passing over a fill, which the primary has answered before its sync: see write/fills/README.md.
 *
 * The primary syncs such a fill before it answers a read of its key. A replica knows no fills. So it sends the keys
 * that it misses to the primary, with `POST /peer/fills`, and waits until it has reached the position in the answer.
 */
import * as v from 'valibot';
import { ShiplogError, expectedError, isShiplogError } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import { validated } from '../base/schema.ts';
import { PeerCalls, peerAnswer, readPeerCall } from '../cluster/peers/peer-calls.ts';
import type { LeasedReadsApi } from '../cluster/read-leases/leased-reads-api.ts';
import {
  type Transport,
  TransportError,
  type TransportRequest,
  type TransportResponse,
} from '../env/network/transport.ts';
import type { Clock } from '../env/time/clock.ts';
import { formatPosition, parsePosition } from '../protocol/position.ts';
import type { FillRules } from '../write/fills/fill-rules.ts';
import type { ReadKeys } from '../write/fills/unshown-fills.ts';
import type { GroupCommit } from '../write/group-commit.ts';
import type { ReadIndex, Reads, ShownFills } from './read-api.ts';
import type { WriteRouter } from './write-router.ts';

export const FILLS_PATH = '/peer/fills';

export interface FillReadsHost {
  readonly clock: Clock;
  readonly peerTransport: Transport;
  readonly target: () => FillTarget | undefined;
  readonly isInStep: () => boolean;
  readonly step: Pick<LeasedReadsApi, 'mayBeStale'>;
}

interface FillTarget {
  readonly fillRules: Pick<FillRules, 'hasBounds' | 'covered'>;
  readonly groupCommit: Pick<GroupCommit, 'hasUnshownFill' | 'whenFlushed'>;
}

type PositionReads = Pick<Reads, 'visiblePosition' | 'waitFor'>;
type Routing = Pick<WriteRouter, 'followedPrimaryUrl'>;

/** A replica waits this long for the primary, and again for the log. Clients try another node after twice that. */
const WAIT_MS = 900;
/** A read that misses more keys than this asks for all fills. */
const ASKED_KEYS_MAX = 64;

const KEY = v.pipe(v.string(), v.maxBytes(LIMITS.keyBytesMax));
const REQUEST = v.union([
  v.object({ keys: v.pipe(v.array(KEY), v.maxLength(ASKED_KEYS_MAX)) }),
  v.object({ prefix: KEY }),
]);
const ANSWER = v.object({ position: v.string() });

export class FillReads implements ShownFills {
  readonly #host: FillReadsHost;
  readonly #reads: PositionReads;
  readonly #routing: Routing;
  readonly #calls: PeerCalls;

  constructor(host: FillReadsHost, reads: PositionReads, routing: Routing) {
    this.#host = host;
    this.#reads = reads;
    this.#routing = routing;
    this.#calls = new PeerCalls({ transport: host.peerTransport, clock: host.clock });
  }

  get mayExist(): boolean {
    const target = this.#host.target();
    return target !== undefined && (target.fillRules.hasBounds || target.groupCommit.hasUnshownFill());
  }

  untilShown(read: ReadKeys, asksPrimary: boolean): Promise<void> | undefined {
    const target = this.#host.target();
    if (target === undefined) return undefined;
    const { groupCommit, fillRules } = target;
    if (groupCommit.hasUnshownFill(read)) return new Promise((resolve) => groupCommit.whenFlushed(resolve));
    if (!asksPrimary) return undefined;
    const url = this.#routing.followedPrimaryUrl();
    if (url === undefined && !this.#host.step.mayBeStale) return undefined;
    const covered = fillRules.covered(read);
    return covered && (url === undefined ? Promise.reject(unseenFill()) : this.#catchUpWith(url, covered));
  }

  /**
   * Serves `POST /peer/fills`, with which a replica also asks for a read index: see freshness/current-reads.ts.
   * @throws ShiplogError `bad-request`; the error of `readIndex`.
   */
  async serve(request: TransportRequest, readIndex: () => Promise<ReadIndex>): Promise<TransportResponse> {
    const call = await readPeerCall(request);
    if (call['mustBeCurrent'] === true) {
      const { position, isSure } = await readIndex();
      return peerAnswer({ position: formatPosition(position), isSure });
    }
    const read = validated(REQUEST, call);
    if (read === undefined) {
      throw new ShiplogError(
        'bad-request',
        `a request for fills names a prefix, or up to ${ASKED_KEYS_MAX} keys`,
      );
    }
    await this.untilShown(read, false);
    return peerAnswer({ position: formatPosition(this.#reads.visiblePosition()) });
  }

  async #catchUpWith(url: string, read: ReadKeys): Promise<void> {
    const asked = 'keys' in read && read.keys.length > ASKED_KEYS_MAX ? { prefix: '' } : read;
    try {
      const answer = validated(ANSWER, await this.#calls.ask(url, FILLS_PATH, asked, WAIT_MS));
      const position = parsePosition(answer?.position ?? '');
      if (position !== undefined) await this.#reads.waitFor(position, WAIT_MS);
    } catch (error) {
      if (!(error instanceof TransportError || isShiplogError(error))) throw error;
      // The primary may have synced the fill, and return with it. Only a cluster without leases accepts that miss.
      const { isInStep, step } = this.#host;
      if (isInStep() || step.mayBeStale) throw unseenFill();
    }
  }
}

function unseenFill(): ShiplogError {
  return expectedError('not-in-step', 'the primary may be syncing a new entry that this read has to show');
}
