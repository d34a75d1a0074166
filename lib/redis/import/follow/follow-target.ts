/** Makes a live import's requests to the cluster: uploads, reads and listings. Each is retried through a failover. */
import { ERROR_KINDS, isErrorCode, isShiplogError } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { ImportUpload } from '../../../client/admin/import-upload.ts';
import type { NodeConnection } from '../../../client/admin/past-calls.ts';
import { probePrimary } from '../../../client/admin/probe-primary.ts';
import { ShiplogClient } from '../../../client/admin/shiplog-client.ts';
import { transportChannel } from '../../../client/admin/transport-channel.ts';
import type { Change, KeysDocument, KeysOptions, ReadValue } from '../../../client/call-types.ts';
import { getManyBytes, queryOf, resultOf } from '../../../client/calls/calls.ts';
import { httpStatusOf, refusalOf } from '../../../client/errors.ts';
import { Exchange } from '../../../client/request/exchange.ts';
import { jsonLines } from '../../../client/request/json-lines.ts';
import { REDIRECT_STATUS } from '../../../client/request/redirect.ts';
import { TransportError } from '../../../env/network/transport.ts';
import type { AckLevel } from '../../../protocol/ack-level.ts';
import { isPageKey } from '../../../protocol/pages.ts';
import { type Position, formatPosition, isLater, parsePosition } from '../../../protocol/position.ts';
import type { Bytes } from '../../evaluator/resp/reply.ts';
import type { KeyMapping } from '../key-mapping.ts';
import { type RedisChange, RedisLines } from '../redis-lines.ts';
import { type Attempt, ForeignChanges } from './foreign-changes.ts';
import type { Outages } from './outages.ts';
import type { Selection } from './selection.ts';

export interface FollowTargetOptions {
  readonly node: NodeConnection;
  readonly ack: AckLevel | undefined;
  /** A random text, from which the uploads' ids are made. */
  readonly id: string;
  readonly mapping: KeyMapping;
  readonly selection: Selection;
  readonly outages: Outages;
}

/** A change, a bare position, or the error that ends a watch. */
type WatchLine = Partial<Change> & { readonly status?: number };

const TIMEOUT_MS = 15_000;
const LOST_WRITES = 'a failover has lost writes';

export class FollowTarget {
  /** Is up to date after each upload and each `check`. */
  readonly foreign = new ForeignChanges();
  /** All selected keys begin with this text, unless they are stored under a hash. */
  readonly prefix: string;
  readonly #options: FollowTargetOptions;
  /** The position of the last confirmed upload in each epoch that a failover may still cut short. */
  readonly #positions = new Map<number, Position>();
  #positionBefore: string | undefined;
  /** `foreign` has the changes through this position. */
  #watched!: Position;
  #watching = Promise.resolve();
  /** Says why the watch has skipped changes since the last `check`. */
  #gap: string | undefined;
  /** The end of the latest upload. After a failed one, the cluster may not have confirmed it. */
  #end: Position | undefined;
  #hasWatchedAll = true;
  #hasUploaded = false;
  #hasSentHashedKey = false;

  constructor(options: FollowTargetOptions) {
    this.#options = options;
    this.prefix = options.mapping.addedPrefix + options.selection.prefix;
  }

  /** The primary's position before the first upload. */
  get positionBefore(): string | undefined {
    return this.#positionBefore;
  }

  /** True once the cluster may have stored a change. */
  get hasUploaded(): boolean {
    return this.#hasUploaded;
  }

  get position(): string | undefined {
    return this.#end === undefined ? this.positionBefore : formatPosition(this.#end);
  }

  /** True if an undo of `prefix` reverts all uploads, and nothing else. */
  get isUndoable(): boolean {
    const { isWholePrefix, isAll } = this.#options.selection;
    const isOnlyWriter = this.#hasWatchedAll && !this.foreign.hasOtherWriter;
    return isWholePrefix && (isAll || !this.#hasSentHashedKey) && isOnlyWriter;
  }

  /** @throws the cluster's error, for example if the token may not write. */
  async begin(): Promise<void> {
    this.#positionBefore = (await this.#findPrimary()).position;
    this.#watched = parsePosition(this.#positionBefore!)!;
  }

  /**
   * Resolves once the cluster has confirmed the changes of one attempt.
   * @param uploader gives the attempts one id, with which the node stops an earlier attempt that still runs.
   * @throws the error of `changes`, or one of the cluster that no retry mends.
   */
  async upload(uploader: string, changes: () => AsyncIterable<readonly RedisChange[], void>): Promise<void> {
    const { node, id, ack } = this.#options;
    await this.#retrying(async () => {
      const attempt = this.foreign.beginAttempt();
      const upload = new ImportUpload({
        ...node,
        id: `${id}-${uploader}`,
        skip: 0,
        ...(ack !== undefined && { ack }),
        lines: new RedisLines(node.clock).chunks(this.#noting(attempt, changes()), () => {}),
      });
      const { account, error } = await upload.run().catch((cause: unknown) => {
        this.foreign.noteFailure(attempt);
        throw cause;
      });
      this.#hasUploaded ||=
        account.lines > 0 || !account.isExact || account.uncertainThroughLine !== undefined;
      const position = parsePosition(account.position ?? '');
      if (position !== undefined && (this.#end === undefined || isLater(position, this.#end))) {
        this.#end = position;
      }
      if (error !== undefined) {
        this.foreign.noteFailure(attempt);
        throw error;
      }
      attempt.throughLsn = position?.lsn ?? 0;
      this.#notePosition(position);
    });
    await this.#catchUp();
  }

  /** Yields the selected names that the cluster has. */
  async *names(): AsyncGenerator<readonly Bytes[], void> {
    const { mapping, selection } = this.#options;
    const selected = (name: Bytes | undefined): Bytes[] =>
      name !== undefined && selection.has(name) ? [name] : [];
    for await (const { keys } of this.#pages({ prefix: this.prefix })) {
      yield keys.flatMap(({ key }) => selected(mapping.nameOf(key)));
    }
    const { layout } = mapping;
    if (layout === undefined) return;
    for await (const { keys } of this.#pages({
      prefix: layout.hashedPrefix,
      values: true,
      bytes: 'base64',
    })) {
      yield keys.flatMap(({ key, value, base64 }) =>
        selected(
          layout.keyIn(key, base64 === undefined ? Buffer.from(value!) : Buffer.from(base64, 'base64')),
        ),
      );
    }
  }

  async countKeys(): Promise<number> {
    if (this.#options.selection.isAll) {
      return this.#askPrimary((client) => client.countKeys({ prefix: this.prefix }));
    }
    let count = 0;
    for await (const names of this.names()) count += names.length;
    return count;
  }

  /** Yields the keys' rows in order. */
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

  /** Returns a reason if any key of the copy may have changed since the last call, unnoticed by `foreign`. */
  async check(): Promise<string | undefined> {
    await this.#catchUp();
    let reason = this.#gap;
    this.#gap = undefined;
    for (const [index, position] of this.#latestFirst().entries()) {
      const isKept = await this.#askPrimary((client) => this.#isInHistory(client, position));
      if (index > 0 || !isKept) this.#positions.delete(position.epochNumber);
      if (!isKept) reason = LOST_WRITES;
    }
    return reason;
  }

  async *#noting(
    attempt: Attempt,
    groups: AsyncIterable<readonly RedisChange[], void>,
  ): AsyncGenerator<readonly RedisChange[], void> {
    for await (const changes of groups) {
      this.foreign.noteSent(attempt, changes);
      this.#hasSentHashedKey ||= changes.some(({ key }) => this.#isHashed(key));
      yield changes;
    }
  }

  /** Passes the selection's changes up to now to `foreign`. Calls run one at a time, so no change is noted twice. */
  #catchUp(): Promise<void> {
    const catchUp = async (): Promise<void> => {
      const { client, position } = await this.#findPrimary();
      const now = parsePosition(position!)!;
      try {
        while (isLater(now, this.#watched)) await this.#watch(client.url, now);
      } catch (error) {
        if (isShiplogError(error, 'position-lost')) this.#gap = LOST_WRITES;
        else if (!isShiplogError(error, 'position-compacted')) throw error;
        this.#gap ??= "the primary's log no longer has all changes of the copy";
        this.#watched = now;
        this.#hasWatchedAll = false;
      }
      this.foreign.notePassed(this.#watched.lsn);
    };
    return (this.#watching = this.#watching.then(() => this.#retrying(catchUp)));
  }

  async #watch(url: string, through: Position): Promise<void> {
    const { mapping, selection, node } = this.#options;
    const prefix = [this.prefix, ...(mapping.layout === undefined ? [] : [mapping.layout.hashedPrefix])];
    const query = queryOf({ prefix, values: false, after: formatPosition(this.#watched), wait: '10ms' });
    const limits = { headMs: TIMEOUT_MS, idleMs: TIMEOUT_MS };
    const exchange = new Exchange(transportChannel(node.transport, node.clock), url, limits);
    await exchange.sendExpectingOk({ method: 'GET', target: `/watch${query}` });
    // After a break, the node repeats a batch whose last line, which has the position, did not arrive.
    const batch: Change[] = [];
    for await (const line of jsonLines(exchange.chunks()) as AsyncIterable<WatchLine>) {
      if (line.status !== undefined) throw refusalOf(line.status, JSON.stringify(line));
      if (line.key !== undefined) batch.push(line as Change);
      if (line.position === undefined) continue;
      this.#watched = parsePosition(line.position)!;
      for (const change of batch.splice(0)) {
        if (isPageKey(change.key)) continue;
        const name = mapping.nameOf(change.key);
        // Only the value of a hashed key tells its name.
        if (name === undefined ? this.#isHashed(change.key) : selection.has(name)) {
          this.foreign.noteChange(change);
        }
      }
      this.foreign.notePassed(this.#watched.lsn);
      if (!isLater(through, this.#watched)) return;
    }
  }

  #isHashed(key: string): boolean {
    const { layout } = this.#options.mapping;
    return layout !== undefined && key.startsWith(layout.hashedPrefix);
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

  async #isInHistory(client: ShiplogClient, position: Position): Promise<boolean> {
    try {
      // Any key serves that the token may read.
      await client.getBytes(`${this.prefix}~`, { min: formatPosition(position) });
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

  /** A replica may lag, and may not have learnt of a failover yet. */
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
