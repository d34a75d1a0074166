/**
 * Routes writes to the primary. This module has both sides: forwarding on a replica, and receiving on the
 * primary.
 */
import type { Broadcast } from '../base/async/broadcast.ts';
import { ShiplogError, expectedError, isShiplogError, unreachable } from '../base/errors.ts';
import { LIMITS } from '../base/limits.ts';
import type { ForwardedBulkRequest } from '../cluster/forwarding/forwarded-bulk-request.ts';
import type {
  ExecuteWrite,
  ForwardListener,
  ForwardedWrite,
  WriteRoute,
} from '../cluster/forwarding/forwarded-write.ts';
import { Forwarding } from '../cluster/forwarding/forwarding.ts';
import { RepeatedForward } from '../cluster/forwarding/repeated-forward.ts';
import { WriteIntake } from '../cluster/forwarding/write-intake.ts';
import type { Member } from '../cluster/membership/member-list.ts';
import type { UpstreamLink } from '../cluster/replication/upstream-link.ts';
import { isChanging, UNPROVEN } from '../cluster/role-machine.ts';
import type { Transport, TransportRequest, TransportResponse } from '../env/network/transport.ts';
import type { Logger } from '../env/observe/logger.ts';
import { type Clock, deadlineAfter } from '../env/time/clock.ts';
import { strongerAck } from '../protocol/ack-level.ts';
import type { AckSettings } from '../write/ack-policy.ts';
import type { AwaitedPositions } from './awaited-positions.ts';
import type { EngineSource } from './engine-source.ts';
import type { WriteDurability, WriteRouting } from './write-api.ts';

export interface RoutingHost extends Pick<EngineSource, 'state' | 'engine'> {
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * The transport for writes that are forwarded as separate HTTP requests. Such a request carries the
   * client's access token. This transport never adds the node's own token.
   */
  readonly clientTransport: Transport;
  /**
   * The transport for the persistent connection on which this node forwards writes to the primary. It sends
   * this node's own access token.
   */
  readonly peerTransport: Transport;
  readonly ownUrl: string;
  readonly replicaWrites: 'forward' | 'redirect' | 'reject';
  /** Fires when the node's role, upstream or epoch history changes. */
  readonly changes: Broadcast;
  readonly nodeId: () => string;
  /** Returns the current settings, which may change while the node runs. */
  readonly settings: () => AckSettings & { readonly forwardTimeoutMs: number };
  readonly members: () => readonly Member[];
  /** Returns the URL of the node that this node follows, or null if it follows none. */
  readonly upstreamUrl: () => string | null;
  readonly upstreamStatus: () => UpstreamLink['status'];
  readonly hasArbiter: boolean;
  /** Returns true if a replica would take over by itself, should the primary be gone. */
  readonly expectsFailover: () => boolean;
  /** Returns the error that explains why the node serves no requests in its current state. */
  readonly notReady: () => ShiplogError;
}

/** A write waits this much longer for a restarted primary, so that it outlasts a challenge. */
const PROOF_MS = 5_000;

const LOCAL: WriteRoute = { kind: 'local' };

export class WriteRouter implements WriteRouting {
  readonly #host: RoutingHost;
  readonly #forwarding: Forwarding;

  constructor(host: RoutingHost, awaited: AwaitedPositions) {
    this.#host = host;
    this.#forwarding = new Forwarding({
      transport: host.clientTransport,
      peerTransport: host.peerTransport,
      clock: host.clock,
      nodeId: host.nodeId,
      clusterId: () => host.engine()?.clusterId ?? null,
      ownUrl: host.ownUrl,
      awaited,
      epochId: () => host.engine()?.history.current?.id,
      forwardsTo: (url) => this.#forwardsTo(url),
      expectsFailover: host.expectsFailover,
      routeAfter: (formerUrl, epochId, sentMs) => this.#routeAfter(formerUrl, epochId, sentMs),
    });
  }

  writeRoute(): WriteRoute | Promise<WriteRoute> {
    return this.isPrimaryChanging
      ? this.untilRoleSettled().then(() => this.#currentRoute())
      : this.#currentRoute();
  }

  /**
   * True while a new primary is taking over. Also true on a replica that has no node to replicate from, which
   * happens just before that replica is promoted. With an arbiter, a node that has voted for a new primary
   * counts too, because a takeover soon follows the vote.
   */
  get isPrimaryChanging(): boolean {
    const state = this.#host.state();
    if (state === 'promised') return this.#host.hasArbiter;
    return isChanging(state) || (state === 'following' && this.#host.upstreamUrl() === null);
  }

  /** Waits for a limited time while a new primary takes over, or a restarted one proves itself. */
  async untilRoleSettled(): Promise<void> {
    const { changes, clock, settings } = this.#host;
    const waitMs = settings().forwardTimeoutMs + (this.#host.state() === 'proving' ? PROOF_MS : 0);
    const deadline = deadlineAfter(clock, waitMs, () => new Error('the deadline'));
    while (this.isPrimaryChanging && !deadline.signal.aborted) {
      await changes.next(deadline.signal).catch(() => {});
    }
    deadline.cancel();
  }

  #currentRoute(): WriteRoute {
    const state = this.#host.state();
    switch (state) {
      case 'primary':
        return LOCAL;
      case 'stopping':
        throw new ShiplogError('stopping', 'this node is stopping; ask another one');
      case 'following':
        break;
      case 'proving':
        throw expectedError('no-primary', `${UNPROVEN}: shiplog status says what it waits for`);
      case 'handing-over':
      case 'handed-over':
      case 'promised':
        throw expectedError('no-primary', `the primary is changing: this node is ${state}`);
      default:
        throw this.#host.notReady();
    }
    const { replicaWrites } = this.#host;
    const upstreamUrl = this.#host.upstreamUrl();
    const { isReplaced = false } = this.#host.upstreamStatus() ?? {};
    const primaryUrl = this.#primary()?.url ?? upstreamUrl!;
    if (isReplaced) {
      throw new ShiplogError(
        'no-primary',
        `nothing was written: a node of another cluster answers at ${primaryUrl}, where the primary was`,
      );
    }
    switch (replicaWrites) {
      case 'forward':
        return { kind: 'forward', primaryUrl: this.#peerUrlOfPrimary(upstreamUrl!) };
      case 'redirect':
        return { kind: 'redirect', primaryUrl };
      case 'reject':
        throw new ShiplogError(
          'read-only-replica',
          `this replica takes no writes; the primary is ${primaryUrl}`,
        );
      default:
        return unreachable(replicaWrites);
    }
  }

  /** Returns the primary's URL, or undefined unless this node is a replica that receives the log now. */
  followedPrimaryUrl(): string | undefined {
    const upstreamUrl = this.#host.upstreamUrl();
    const isStreaming = upstreamUrl !== null && this.#host.upstreamStatus()?.isConnected === true;
    return isStreaming ? this.#peerUrlOfPrimary(upstreamUrl) : undefined;
  }

  /**
   * A replica that follows the primary directly (`path` has one node) uses the URL that it follows. That URL is
   * known to work, while the one that the primary advertises may be unreachable from here.
   */
  #peerUrlOfPrimary(upstreamUrl: string): string {
    const isDirect = this.#host.upstreamStatus()?.heartbeat?.path.length === 1;
    return isDirect ? upstreamUrl : (this.#primary()?.url ?? upstreamUrl);
  }

  /** Returns the primary's entry in the member list. */
  #primary(): Member | undefined {
    const primaryId = this.#host.upstreamStatus()?.heartbeat?.path[0];
    return this.#host.members().find((member) => member.nodeId === primaryId);
  }

  forward(
    primaryUrl: string,
    write: ForwardedWrite,
    listener: ForwardListener,
    { ack, timeoutMs }: WriteDurability = {},
  ): void {
    const live = this.#host.settings();
    const level = strongerAck(ack ?? live.ackDefault, live.ackMinimum);
    const ackTimeoutMs = level === 'memory' || level === 'local' ? 0 : (timeoutMs ?? LIMITS.ackTimeoutMs);
    const totalMs = live.forwardTimeoutMs + ackTimeoutMs;
    const isIdempotent = write.headers['idempotency-key'] !== undefined;
    if (!isIdempotent) return this.#forwarding.forward(primaryUrl, write, totalMs, listener);
    const { clock } = this.#host;
    const send = (url: string, timeoutMs: number, attempt: ForwardListener): void =>
      this.#forwarding.forward(url, write, timeoutMs, attempt);
    send(
      primaryUrl,
      totalMs,
      new RepeatedForward({
        clock,
        deadlineMs: clock.monotonicMs() + totalMs,
        route: () => this.writeRoute(),
        send,
        listener,
      }),
    );
  }

  forwardBulkRequest(primaryUrl: string, request: ForwardedBulkRequest): Promise<TransportResponse> {
    return this.#forwarding.forwardBulkRequest(primaryUrl, request, this.#host.settings().forwardTimeoutMs);
  }

  #forwardsTo(url: string): boolean {
    if (this.isPrimaryChanging) return false;
    try {
      const route = this.#currentRoute();
      return route.kind === 'forward' && route.primaryUrl === url;
    } catch (error) {
      // A ShiplogError here means that this node currently refuses all writes, so it forwards none to `url`.
      if (isShiplogError(error)) return false;
      throw error;
    }
  }

  /**
   * Waits for a new primary after a forwarded write has failed, and returns where to resend the write. A
   * primary counts as new if its URL differs from `formerUrl` or its epoch differs from `epochId`.
   *
   * Returns undefined if this node refuses writes, or if no new primary appears within `forwardTimeoutMs` of
   * `sentMs`.
   */
  async #routeAfter(
    formerUrl: string,
    epochId: string | undefined,
    sentMs: number,
  ): Promise<WriteRoute | undefined> {
    const { changes, clock, settings } = this.#host;
    const deadline = deadlineAfter(
      clock,
      sentMs + settings().forwardTimeoutMs - clock.monotonicMs(),
      () => new Error('the deadline'),
    );
    try {
      for (;;) {
        const route = await this.writeRoute();
        if (
          route.kind !== 'forward' ||
          route.primaryUrl !== formerUrl ||
          this.#host.engine()?.history.current?.id !== epochId
        ) {
          return route;
        }
        await changes.next(deadline.signal);
      }
    } catch {
      return undefined;
    } finally {
      deadline.cancel();
    }
  }

  /**
   * Serves `POST /peer/writes`, the persistent connection on which a replica forwards writes.
   * @throws ShiplogError `other-cluster`.
   */
  serveWrites(request: TransportRequest, execute: ExecuteWrite): TransportResponse {
    const { clock, logger } = this.#host;
    const clusterId = request.headers['shiplog-cluster'];
    if (clusterId !== this.#host.engine()?.clusterId) {
      throw new ShiplogError(
        'other-cluster',
        `this node belongs to cluster ${this.#host.engine()?.clusterId}, ` +
          `not to ${String(clusterId).slice(0, 100)}`,
      );
    }
    return new WriteIntake({ clock, logger, execute }).serve(request);
  }

  close(): Promise<void> {
    return this.#forwarding.close();
  }
}
