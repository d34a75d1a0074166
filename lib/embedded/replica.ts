import { formatPosition, parsePosition } from '../protocol/position.ts';
import { parseReadLevel } from '../protocol/read-level.ts';
import { formatDeadline } from '../protocol/row.ts';
import { type Value, isBinary } from '../protocol/value.ts';
import type { ReadCallOptions, ReadValue } from '../client/call-types.ts';
import { guard } from '../client/calls/arguments.ts';
import { bytesOf } from '../client/calls/bytes.ts';
import { CLIENT } from '../client/calls/signatures.ts';
import { Client } from '../client/client.ts';
import { binaryValue } from '../client/errors.ts';
import type { Nodes } from '../client/nodes.ts';
import { isShown } from '../http/data/until-shown.ts';
import type { NodeApi } from '../node/node-api.ts';

interface OwnNode extends Pick<Replica, 'url' | 'failed' | 'close'> {
  readonly node: NodeApi;
}

/**
 * A client with a replica in the same process. It reads single keys directly from that replica, and uses HTTP
 * for all other calls.
 *
 * Reads use HTTP too while the replica can't meet their level by itself, or lacks a write that this client has already seen.
 */
export class Replica extends Client implements AsyncDisposable {
  /** The URL at which this replica listens. */
  readonly url: string;
  /**
   * Resolves with the error if the embedded replica fails. The client then sends its calls to the node that
   * the `follow` option names.
   */
  readonly failed: Promise<Error>;
  /** Stops the replica cleanly and keeps its data. */
  readonly close: () => Promise<void>;
  readonly #own: OwnNode;

  static {
    guard(this.prototype, { at: CLIENT.at, entry: CLIENT.entry, entryBytes: CLIENT.entryBytes });
  }

  /** @internal Its declaration would make users' compilers load the node's types, and those of its packages. */
  constructor(nodes: Nodes, own: OwnNode) {
    super(nodes);
    this.#own = own;
    this.url = own.url;
    this.failed = own.failed;
    this.close = own.close;
  }

  override at(position: string | undefined): Replica {
    const replica = new Replica(this.session.nodes, this.#own);
    replica.session.note(position);
    return replica;
  }

  override entry(key: string, options?: ReadCallOptions): Promise<ReadValue | undefined> {
    return this.#read(key, options, textIn, () => super.entry(key, options));
  }

  override entryBytes(key: string, options?: ReadCallOptions): Promise<ReadValue<Uint8Array> | undefined> {
    return this.#read(key, options, bytesOf, () => super.entryBytes(key, options));
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Reads a key from the embedded replica, or else with `overHttp`. */
  async #read<Converted>(
    key: string,
    options: ReadCallOptions | undefined,
    convert: (value: Value, key: string) => Converted,
    overHttp: () => Promise<ReadValue<Converted> | undefined>,
  ): Promise<ReadValue<Converted> | undefined> {
    const { node } = this.#own;
    options?.signal?.throwIfAborted();
    const level = options?.read === undefined ? node.current.defaultLevel : parseReadLevel(options.read)!;
    if (!node.current.mayAnswer(level)) return overHttp();
    const visible = node.reads.visiblePosition();
    const shown = formatPosition(visible);
    const { position: min = shown } = this;
    if (!isShown(node, min === shown ? visible : parsePosition(min)!)) return overHttp();
    const row = node.reads.read(key);
    const waiting = node.step.untilEverywhere(row?.position.lsn, key);
    if (waiting !== undefined && (await waiting) !== undefined && level === 'current') return overHttp();
    this.session.note(shown);
    if (row === undefined) return undefined;
    const found = { value: convert(row.value, key), position: formatPosition(row.position) };
    return row.expiresAtMs == null ? found : { ...found, expires: formatDeadline(row.expiresAtMs) };
  }
}

function textIn(value: Value, key: string): string {
  if (isBinary(value)) throw binaryValue(key);
  return value;
}
