/**
 * Routes writes to the primary. This module has both sides: forwarding on a replica, and receiving on the
 * primary.
 */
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
import { isChanging, UNPROVEN } from '../cluster/role-machine.ts';
import type { TransportRequest, TransportResponse } from '../env/network/transport.ts';
import { deadlineAfter } from '../env/time/clock.ts';
import { strongerAck } from '../protocol/ack-level.ts';
import type { AwaitedPositions } from './awaited-positions.ts';
import type { WriteDurability } from './write-api.ts';
import { Component } from '../cluster/component.ts';
import type { ServiceState } from './service-state.ts';

/** A write waits this much longer for a restarted primary, so that it outlasts a challenge. */
const PROOF_MS = 5_000;

const LOCAL: WriteRoute = { kind: 'local' };

/** Finds the node that has to execute a write, and forwards writes to it. */
export class WriteRouter extends Component<ServiceState> {
  readonly #forwarding: Forwarding;

  constructor(shared: ServiceState, awaited: AwaitedPositions) {
    super(shared);
    this.#forwarding = new Forwarding({
      transport: shared.clientTransport,
      peerTransport: shared.environment.transport,
      clock: shared.clock,
      nodeId: () => shared.directory.identity.nodeId,
      clusterId: () => shared.generation.engine?.clusterId ?? null,
      ownUrl: shared.node.advertiseUrl,
      awaited,
      epochId: () => shared.generation.engine?.history.current?.id,
      forwardsTo: (url) => this.#forwardsTo(url),
      expectsFailover: () => shared.policy.status()?.isPossible === true,
      routeAfter: (formerUrl, epochId, sentMs) => this.#routeAfter(formerUrl, epochId, sentMs),
    });
  }

  /**
   * Returns where a write has to go. While the primary is changing, it returns a promise that settles after
   * the change.
   * @throws ShiplogError `no-primary`, `read-only-replica`, `not-ready` or `stopping`.
   */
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
    const state = this.shared.role.state;
    if (state === 'promised') return this.shared.node.arbiter !== undefined;
    return isChanging(state) || (state === 'following' && this.shared.upstreamAddress.url === null);
  }

  /** Waits for a limited time while a new primary takes over, or a restarted one proves itself. */
  async untilRoleSettled(): Promise<void> {
    const { role, clock, live } = this.shared;
    const waitMs = live().forwardTimeoutMs + (this.shared.role.state === 'proving' ? PROOF_MS : 0);
    const deadline = deadlineAfter(clock, waitMs, () => new Error('the deadline'));
    while (this.isPrimaryChanging && !deadline.signal.aborted) {
      await role.changes.next(deadline.signal).catch(() => {});
    }
    deadline.cancel();
  }

  #currentRoute(): WriteRoute {
    const state = this.shared.role.state;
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
        throw this.shared.readGate.notReady();
    }
    const { replicaWrites } = this.shared.node;
    const upstreamUrl = this.shared.upstreamAddress.url;
    const { isReplaced = false } = this.shared.upstream.status ?? {};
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
    const upstreamUrl = this.shared.upstreamAddress.url;
    const isStreaming = upstreamUrl !== null && this.shared.upstream.status?.isConnected === true;
    return isStreaming ? this.#peerUrlOfPrimary(upstreamUrl) : undefined;
  }

  /**
   * A replica that follows the primary directly (`path` has one node) uses the URL that it follows. That URL is
   * known to work, while the one that the primary advertises may be unreachable from here.
   */
  #peerUrlOfPrimary(upstreamUrl: string): string {
    const isDirect = this.shared.upstream.status?.heartbeat?.path.length === 1;
    return isDirect ? upstreamUrl : (this.#primary()?.url ?? upstreamUrl);
  }

  /** Returns the primary's entry in the member list. */
  #primary(): Member | undefined {
    const primaryId = this.shared.upstream.status?.heartbeat?.path[0];
    return this.shared.members.all.find((member) => member.nodeId === primaryId);
  }

  /**
   * Forwards a client's write to the primary. The listener is called when reads on this node can see the
   * write. Until then, the caller must not change the write's body.
   *
   * If the primary changes meanwhile, the write waits for the new primary. The write is resent only if there
   * is no risk of executing it twice.
   * @param durability extends the timeout by the time that replicas may take to confirm the write.
   */
  forward(
    primaryUrl: string,
    write: ForwardedWrite,
    listener: ForwardListener,
    { ack, timeoutMs }: WriteDurability = {},
  ): void {
    const live = this.shared.live();
    const level = strongerAck(ack ?? live.ackDefault, live.ackMinimum);
    const ackTimeoutMs = level === 'memory' || level === 'local' ? 0 : (timeoutMs ?? LIMITS.ackTimeoutMs);
    const totalMs = live.forwardTimeoutMs + ackTimeoutMs;
    const isIdempotent = write.headers['idempotency-key'] !== undefined;
    if (!isIdempotent) return this.#forwarding.forward(primaryUrl, write, totalMs, listener);
    const { clock } = this.shared;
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

  /**
   * Forwards an import, an undo or a range delete, and resolves when the primary's response begins.
   * @throws TransportError, as does the response's body, if the link breaks or the primary falls silent.
   */
  forwardBulkRequest(primaryUrl: string, request: ForwardedBulkRequest): Promise<TransportResponse> {
    return this.#forwarding.forwardBulkRequest(primaryUrl, request, this.shared.live().forwardTimeoutMs);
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
    const { role, clock, live } = this.shared;
    const deadline = deadlineAfter(
      clock,
      sentMs + live().forwardTimeoutMs - clock.monotonicMs(),
      () => new Error('the deadline'),
    );
    try {
      for (;;) {
        const route = await this.writeRoute();
        if (
          route.kind !== 'forward' ||
          route.primaryUrl !== formerUrl ||
          this.shared.generation.engine?.history.current?.id !== epochId
        ) {
          return route;
        }
        await role.changes.next(deadline.signal);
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
    const { clock, logger } = this.shared;
    const clusterId = request.headers['shiplog-cluster'];
    if (clusterId !== this.shared.generation.engine?.clusterId) {
      throw new ShiplogError(
        'other-cluster',
        `this node belongs to cluster ${this.shared.generation.engine?.clusterId}, ` +
          `not to ${String(clusterId).slice(0, 100)}`,
      );
    }
    return new WriteIntake({ clock, logger, execute }).serve(request);
  }

  close(): Promise<void> {
    return this.#forwarding.close();
  }
}
