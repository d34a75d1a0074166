/**
 * Stands in for the client of a gateway. It sends the product's calls to the simulated nodes, and makes one attempt
 * for each. Only the calls of the simulation's commands are there.
 */
import { ShiplogError } from '../../../../lib/base/errors.ts';
import type { BatchTerms, RouteState } from '../../../../lib/redis/client/gateway-client.ts';
import type { BatchWritten, ReadValue } from '../../../../lib/client/call-types.ts';
import { type Call, askingForFill, batch, getManyBytes } from '../../../../lib/client/calls/calls.ts';
import { type RedisTerms, redisCall } from '../../../../lib/redis/client/redis-call.ts';
import { withReservation, reservationIn } from '../../../../lib/client/calls/key-reservation.ts';
import { PreconditionFailed, outcomeUnknown, refusalOf } from '../../../../lib/client/errors.ts';
// The primary's first call would otherwise load this module from the disk, for which simulated time does not wait.
// oxlint-disable-next-line import/no-unassigned-import
import '../../../../lib/redis/primary/commands/redis-calls.ts';
import { SEES_FILLS_HEADER } from '../../../../lib/protocol/eviction-bound.ts';
import type { RedisResponse } from '../../../../lib/redis/protocol/redis-document.ts';
import type { Operation } from '../../../../lib/redis/gateway/store/cluster.ts';
import type { SeededRandom } from '../../../support/seeded-random.ts';
import { Connection } from '../connection.ts';
import { StampedCalls } from '../stamped-calls.ts';
import type { World } from '../world.ts';

type Entry = ReadValue<Uint8Array> | undefined;

const TIMEOUT_MS = 2_000;
/** The share of the key reservations that a gateway never uses, as if it had died with them. */
const LOST_RESERVATIONS = 0.03;

export class GatewayLink {
  readonly #world: World;
  readonly #random: SeededRandom;
  readonly #connection: Connection;

  constructor(world: World, name: string) {
    this.#world = world;
    this.#random = world.countRandom.fork();
    this.#connection = new Connection(world, `http://${name}`);
  }

  now(): Promise<number> {
    return Promise.resolve(this.#world.clock.wallMs());
  }

  /** The judges allow for a batch that lands late. */
  settle(): Promise<void> {
    return Promise.resolve();
  }

  /** Each transaction draws its way, so that both ways meet on the same keys. */
  drawsPrimary(): boolean {
    const { primaryShare } = this.#world.plan;
    return primaryShare !== undefined && this.#random.chance(primaryShare);
  }

  probeRedisRoute(): Promise<readonly RouteState[]> {
    return Promise.resolve(['open']);
  }

  runRedis(body: string, terms: RedisTerms): Promise<RedisResponse> {
    return this.#send(redisCall(body, terms));
  }

  setAlone(key: string, value: string | Uint8Array, ttl: string | undefined): Promise<BatchWritten> {
    return this.batchOnTerms([{ set: key, value, ttl }], { mayFill: true });
  }

  entriesAt(
    keys: readonly string[],
  ): Promise<{ readonly position: string; readonly entries: readonly Entry[] }> {
    const call = getManyBytes(keys);
    return this.#send({
      ...call,
      headers: { ...call.headers, [SEES_FILLS_HEADER]: 'true' },
      read: (body, headers) => ({
        position: (JSON.parse(Buffer.from(body).toString()) as { position: string }).position,
        entries: call.read(body, headers),
      }),
    });
  }

  async entriesBytes(keys: readonly string[]): Promise<readonly Entry[]> {
    return (await this.entriesAt(keys)).entries;
  }

  async entryBytes(key: string): Promise<Entry> {
    return (await this.entriesBytes([key]))[0];
  }

  async getBytes(key: string): Promise<Uint8Array | undefined> {
    return (await this.entryBytes(key))?.value;
  }

  batch(operations: readonly Operation[]): Promise<BatchWritten> {
    return this.#send(batch(operations, {}));
  }

  async batchOnTerms(
    operations: readonly Operation[],
    { keyReservation, mayFill = false }: BatchTerms,
  ): Promise<BatchWritten> {
    const { clock, counters } = this.#world;
    const call = mayFill ? askingForFill(batch(operations, {})) : batch(operations, {});
    const sentMs = clock.monotonicMs();
    try {
      return await this.#send(keyReservation === undefined ? call : withReservation(call, keyReservation));
    } catch (error) {
      if (!(error instanceof PreconditionFailed) || reservationIn(error) === undefined) throw error;
      counters.reservations += 1;
      throw this.#random.chance(LOST_RESERVATIONS) ? outcomeUnknown('the gateway has died') : error;
    } finally {
      this.#judgeWait(clock.monotonicMs() - sentMs);
    }
  }

  #judgeWait(waitedMs: number): void {
    const { reservationWaitMsMax = Infinity } = this.#world.plan;
    if (waitedMs <= reservationWaitMsMax) return;
    this.#world.violate(
      'slow-reservation',
      `a batch has waited for ${waitedMs.toFixed(0)} ms, without any fault`,
    );
  }

  async #send<Result>(call: Call<Result>): Promise<Result> {
    const { machines, clock } = this.#world;
    const candidates = call.isWrite ? machines.filter(({ node }) => node?.role === 'primary') : machines;
    const key = call.isWrite && { 'idempotency-key': this.#random.bytes(12).toString('hex') };
    const request = { ...call, headers: { ...call.headers, ...key } };
    const outcome = await this.#connection.call(
      this.#random.pick(candidates.length > 0 ? candidates : machines),
      (node) => new StampedCalls(node, clock).send(request),
      TIMEOUT_MS,
    );
    if (outcome.kind === 'refused' && outcome.error instanceof ShiplogError) throw outcome.error;
    if (outcome.kind !== 'answered') throw outcomeUnknown(outcome.kind);
    const { status, body, stamp } = outcome.value;
    if (stamp !== undefined) throw outcomeUnknown(`the node was not in step: ${stamp}`);
    if (status !== 200) throw refusalOf(status, body);
    return call.read(Buffer.from(body), new Headers());
  }
}
