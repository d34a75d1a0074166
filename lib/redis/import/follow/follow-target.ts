/** The cluster, as a follower uses it. Each call outlasts a failover. */
import { ERROR_KINDS, ShiplogError, isErrorCode, isShiplogError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { ImportUpload } from '../../../client/admin/import-upload.ts';
import type { NodeConnection } from '../../../client/admin/past-calls.ts';
import { probePrimary } from '../../../client/admin/probe-primary.ts';
import { ShiplogClient } from '../../../client/admin/shiplog-client.ts';
import { transportChannel } from '../../../client/admin/transport-channel.ts';
import type { KeysDocument, KeysOptions, ReadValue } from '../../../client/call-types.ts';
import { getManyBytes, resultOf } from '../../../client/calls/calls.ts';
import { httpStatusOf } from '../../../client/errors.ts';
import { Exchange } from '../../../client/request/exchange.ts';
import { REDIRECT_STATUS } from '../../../client/request/redirect.ts';
import { TransportError } from '../../../env/network/transport.ts';
import { sleep } from '../../../env/time/clock.ts';
import type { AckLevel } from '../../../protocol/ack-level.ts';
import { type Position, formatPosition, isLater, parsePosition } from '../../../protocol/position.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { KeyMapping } from '../key-mapping.ts';
import { type RedisChange, RedisLines } from '../redis-lines.ts';
import type { Outages } from './outages.ts';

export interface FollowTargetOptions {
  readonly node: NodeConnection;
  readonly ack: AckLevel | undefined;
  /** A random text, from which the uploads' ids are made. */
  readonly id: string;
  readonly mapping: KeyMapping;
  /** All selected keys begin with this text, unless they are stored under a hash. */
  readonly prefix: string;
  readonly outages: Outages;
}

/** What one node says of the bounds that cover the selection. */
interface Evictions {
  readonly nodeId: string;
  readonly evictions: number;
  readonly isOverfull: boolean;
  readonly visibleLsn: number;
  /** `isOverfull` takes account of the writes through this LSN. */
  readonly measuredLsn: number;
}

const TIMEOUT_MS = 15_000;
const MEASURE_POLL_MS = 100;

export class FollowTarget {
  readonly #options: FollowTargetOptions;
  /** The position of the last confirmed upload in each epoch that a failover may still cut short. */
  readonly #positions = new Map<number, Position>();
  /** The primary at the start, and the evictions under the selection that it had counted then. */
  #start:
    | { readonly position: string | undefined; readonly nodeId: string; readonly evictions: number }
    | undefined;
  /** The end of the latest upload. After a failed one, the cluster may not have confirmed it. */
  #end: Position | undefined;
  #hasUploaded = false;
  #mayHaveEvicted = false;

  constructor(options: FollowTargetOptions) {
    this.#options = options;
  }

  /** The primary's position before the first upload. */
  get positionBefore(): string | undefined {
    return this.#start?.position;
  }

  /** True once the cluster may have stored a change. */
  get hasUploaded(): boolean {
    return this.#hasUploaded;
  }

  get position(): string | undefined {
    return this.#end === undefined ? this.positionBefore : formatPosition(this.#end);
  }

  /** True if a bound of `--evict` has removed keys of the selection, or is about to, as far as `check` has seen. */
  get mayHaveEvicted(): boolean {
    return this.#mayHaveEvicted;
  }

  /** @throws the cluster's error, for example if the token may not write. */
  async begin(): Promise<void> {
    const primary = await this.#findPrimary();
    const { nodeId, evictions } = await this.#readEvictions(primary.client);
    this.#start = { position: primary.position, nodeId, evictions };
  }

  /**
   * Resolves once the cluster has confirmed the changes of one attempt.
   * @param uploader gives the attempts one id, with which the node stops an earlier attempt that still runs.
   * @throws the error of `changes`, or one of the cluster that no retry mends.
   */
  async upload(uploader: string, changes: () => AsyncIterator<readonly RedisChange[], void>): Promise<void> {
    const { node, id, ack } = this.#options;
    await this.#retrying(async () => {
      const upload = new ImportUpload({
        ...node,
        id: `${id}-${uploader}`,
        skip: 0,
        ...(ack !== undefined && { ack }),
        lines: new RedisLines(node.clock).chunks(changes(), () => {}),
      });
      const { account, error } = await upload.run();
      this.#hasUploaded ||=
        account.lines > 0 || !account.isExact || account.uncertainThroughLine !== undefined;
      const position = parsePosition(account.position ?? '');
      if (position !== undefined && (this.#end === undefined || isLater(position, this.#end))) {
        this.#end = position;
      }
      if (error !== undefined) throw error;
      this.#notePosition(position);
    });
  }

  /** Yields the names under the selection's prefix, and all that are stored under a hash. */
  async *names(): AsyncGenerator<readonly Bytes[], void> {
    const { mapping, prefix } = this.#options;
    for await (const { keys } of this.#pages({ prefix })) {
      yield keys.flatMap(({ key }) => mapping.nameOf(key) ?? []);
    }
    const { layout } = mapping;
    if (layout === undefined) return;
    for await (const { keys } of this.#pages({
      prefix: layout.hashedPrefix,
      values: true,
      bytes: 'base64',
    })) {
      yield keys.flatMap(
        ({ key, value, base64 }) =>
          layout.keyIn(key, base64 === undefined ? Buffer.from(value!) : Buffer.from(base64, 'base64')) ?? [],
      );
    }
  }

  /** Yields each key's row in turn. */
  async *rows(keys: readonly string[]): AsyncGenerator<ReadValue<Uint8Array> | undefined, void> {
    for (let start = 0, count = keys.length; start < keys.length;) {
      try {
        const part = keys.slice(start, start + count);
        yield* await this.#askPrimary(({ url }) => this.#getMany(url, part));
        start += count;
      } catch (error) {
        if (!isShiplogError(error) || typeof error.extra['fits'] !== 'number') throw error;
        count = Math.max(1, error.extra['fits']);
      }
    }
  }

  /**
   * Resolves once `check` would notice that the uploads so far exceed a bound. The size of a prefix includes only
   * what SQLite has applied, and a large table collects writes for some seconds.
   */
  untilMeasured(): Promise<void> {
    const { clock } = this.#options.node;
    return this.#askPrimary(async (client) => {
      const endMs = clock.monotonicMs() + TIMEOUT_MS;
      const first = await this.#readEvictions(client);
      for (let last = first; last.measuredLsn < first.visibleLsn; last = await this.#readEvictions(client)) {
        if (clock.monotonicMs() > endMs) {
          throw new ShiplogError(
            'overloaded',
            'the primary has not yet measured the copy against its bounds',
          );
        }
        await sleep(clock, MEASURE_POLL_MS);
      }
    });
  }

  /** Notes evictions, and returns true if a failover has lost a confirmed upload. */
  async check(): Promise<boolean> {
    const { nodeId, evictions, isOverfull } = await this.#askPrimary((client) => this.#readEvictions(client));
    // Another node's count may be from an earlier term as the primary, but nothing tells.
    this.#mayHaveEvicted ||=
      isOverfull || evictions > (nodeId === this.#start!.nodeId ? this.#start!.evictions : 0);
    let hasLost = false;
    for (const [index, position] of this.#latestFirst().entries()) {
      const isKept = await this.#askPrimary((client) => this.#isInHistory(client, position));
      if (index > 0 || !isKept) this.#positions.delete(position.epochNumber);
      hasLost ||= !isKept;
    }
    return hasLost;
  }

  async *#pages(range: KeysOptions): AsyncGenerator<KeysDocument, void> {
    let after: string | undefined;
    do {
      const page = await this.#askPrimary((client) =>
        client.keys({ ...range, after, limit: LIMITS.listedKeysMax }),
      );
      yield page;
      after = page.next;
    } while (after !== undefined);
  }

  async #getMany(
    url: string,
    keys: readonly string[],
  ): Promise<readonly (ReadValue<Uint8Array> | undefined)[]> {
    const call = getManyBytes(keys);
    const exchange = this.#exchange(url);
    await exchange.send(call);
    return resultOf(call, exchange);
  }

  async #readEvictions(client: ShiplogClient): Promise<Evictions> {
    const selected = this.#options.prefix;
    const { nodeId, positions, bounds = [] } = await client.status();
    const overlapping = bounds.filter(
      ({ prefix }) => prefix.startsWith(selected) || selected.startsWith(prefix),
    );
    const lsnOf = (position: string): number => parsePosition(position)!.lsn;
    const measuredLsn = overlapping.some(({ isCounting }) => isCounting) ? -1 : lsnOf(positions.applied);
    return {
      nodeId,
      evictions: overlapping.reduce((sum, { evictedKeys }) => sum + evictedKeys, 0),
      isOverfull: overlapping.some(({ usedBytes, boundBytes }) => usedBytes > boundBytes),
      visibleLsn: lsnOf(positions.visible),
      measuredLsn: overlapping.length === 0 ? Infinity : measuredLsn,
    };
  }

  async #isInHistory(client: ShiplogClient, position: Position): Promise<boolean> {
    try {
      // Any key serves that the token may read.
      await client.getBytes(`${this.#options.prefix}~`, { min: formatPosition(position) });
      return true;
    } catch (error) {
      if (isShiplogError(error, 'position-lost')) return false;
      throw error;
    }
  }

  #notePosition(position: Position | undefined): void {
    if (position === undefined) return;
    const known = this.#positions.get(position.epochNumber);
    if (known === undefined || isLater(position, known)) this.#positions.set(position.epochNumber, position);
  }

  #latestFirst(): readonly Position[] {
    return [...this.#positions.values()].sort((one, other) => other.epochNumber - one.epochNumber);
  }

  /** A replica may lag, counts no evictions, and may not have learnt of a failover yet. */
  #askPrimary<Result>(question: (client: ShiplogClient) => Promise<Result>): Promise<Result> {
    return this.#retrying(async () => question((await this.#findPrimary()).client));
  }

  async #findPrimary(): Promise<{ readonly client: ShiplogClient; readonly position: string | undefined }> {
    const { node } = this.#options;
    const exchange = this.#exchange(node.url);
    const position = await probePrimary(exchange);
    return { client: new ShiplogClient({ ...node, url: exchange.url }), position };
  }

  #exchange(url: string): Exchange {
    const { transport, clock } = this.#options.node;
    return new Exchange(transportChannel(transport, clock), url, { totalMs: TIMEOUT_MS });
  }

  #retrying<Result>(attempt: () => Promise<Result>): Promise<Result> {
    return this.#options.outages.retrying(attempt, isTransient);
  }
}

function isTransient(error: unknown): boolean {
  if (error instanceof TransportError) return true;
  if (!isShiplogError(error)) return false;
  return (
    !isErrorCode(error.code) ||
    ERROR_KINDS[error.code].retryable ||
    [504, REDIRECT_STATUS].includes(httpStatusOf(error) ?? error.status)
  );
}
