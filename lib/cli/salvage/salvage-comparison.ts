/** Compares a salvage file, which holds writes lost in a failover, with the cluster's current values. */
import { ShiplogError } from '../../base/errors.ts';
import { parsePosition } from '../../protocol/position.ts';
import type { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import { SalvageReader } from '../../cluster/salvage/salvage-reader.ts';
import type { CommandContext } from '../command-context.ts';
import { urlsIn } from '../arguments/common-options.ts';
import { clientOf, defaultUrl, firstToAsk } from '../connection/node-client.ts';
import { type ClassifiedWrite, LastWrites, classifyBatch } from './salvage-classification.ts';
import type { LocatedSalvage } from './salvage-location.ts';
import { findPrimaryWithProgress } from '../status/slow-nodes.ts';

export interface ComparisonOptions {
  /** The URL of any node in the cluster. The search for the primary starts there. */
  readonly url?: string;
  /** If set, only these keys are compared. */
  readonly keys?: readonly string[];
  /**
   * If true, the comparison fails when there is no primary. If false, it falls back to the node at `url`,
   * whose data may be stale.
   */
  readonly needsPrimary: boolean;
}

export class SalvageComparison {
  readonly reader: SalvageReader;
  /** The client that reads the cluster's current values. It talks to the primary, if there is one. */
  readonly client: ShiplogClient;
  readonly nodeName: string;
  readonly isPrimary: boolean;
  readonly #context: CommandContext;
  readonly #lastWrites: LastWrites;
  readonly #keys: ReadonlySet<string> | undefined;

  private constructor(
    context: CommandContext,
    reader: SalvageReader,
    node: { client: ShiplogClient; name: string; isPrimary: boolean },
    lastWrites: LastWrites,
    keys: ReadonlySet<string> | undefined,
  ) {
    this.#context = context;
    this.reader = reader;
    this.client = node.client;
    this.nodeName = node.name;
    this.isPrimary = node.isPrimary;
    this.#lastWrites = lastWrites;
    this.#keys = keys;
  }

  /**
   * Reads the salvage file, and finds the node to compare it with.
   * @throws ShiplogError with one of these codes:
   * - `data-directory-invalid`: the file is damaged
   * - `not-found`: the file lacks a requested key
   * - `other-cluster`: the file and the node belong to different clusters
   * - `no-primary`: a primary is required, but there is none
   * @throws TransportError if the node is unreachable.
   */
  static async open(
    context: CommandContext,
    file: LocatedSalvage,
    options: ComparisonOptions,
  ): Promise<SalvageComparison> {
    if (file.state === 'damaged') throw file.error;
    const lastWrites = new LastWrites();
    const bar = context.terminal.progress('reading');
    let reader: SalvageReader;
    try {
      reader = await SalvageReader.open(context.environment.disk, file.path, {
        onProgress: (doneBytes, totalBytes) => bar.show(doneBytes, totalBytes),
        onOperation: (operation) => lastWrites.note(operation),
      });
    } finally {
      bar.stop();
    }
    const missing = options.keys?.find((key) => !lastWrites.has(key));
    if (missing !== undefined) {
      throw new ShiplogError(
        'not-found',
        `${file.path} has no operation on the key ${JSON.stringify(missing)}`,
      );
    }
    const node = await nodeToAsk(context, reader, options);
    return new SalvageComparison(
      context,
      reader,
      node,
      lastWrites,
      options.keys === undefined ? undefined : new Set(options.keys),
    );
  }

  /** Returns the number of distinct keys in the file. */
  get keyCount(): number {
    return this.#lastWrites.keyCount;
  }

  /** Returns the number of keys in the file that the `keys` option did not select. */
  get leftOutCount(): number {
    return this.#keys === undefined ? 0 : this.keyCount - this.#keys.size;
  }

  /**
   * Compares each key's newest write in the salvage file with the key's current value in the cluster. Yields
   * the results in batches, in the order of the file.
   */
  async *classified(): AsyncGenerator<readonly ClassifiedWrite[], void> {
    const abandoned = {
      history: this.reader.history,
      forkLsn: parsePosition(this.reader.header.forkPosition)!.lsn,
    };
    for await (const batch of this.batches('comparing')) {
      yield await classifyBatch(batch, this.client, abandoned);
    }
  }

  /** Yields each key's newest write in the salvage file, in batches. Shows a progress bar named `label`. */
  async *batches(label: string): ReturnType<LastWrites['batches']> {
    const bar = this.#context.terminal.progress(label);
    try {
      yield* this.#lastWrites.batches(this.reader, this.#keys, (doneBytes) =>
        bar.show(doneBytes, this.reader.sizeBytes),
      );
    } finally {
      bar.stop();
    }
  }
}

async function nodeToAsk(
  context: CommandContext,
  { path, header }: SalvageReader,
  { url, needsPrimary }: ComparisonOptions,
): Promise<{ client: ShiplogClient; name: string; isPrimary: boolean }> {
  const first = clientOf(context, await firstToAsk(context, urlsIn(url ?? defaultUrl(context))));
  const { start, primary } = await findPrimaryWithProgress(context, { url: first.url });
  if (start.clusterId !== header.clusterId) {
    throw new ShiplogError(
      'other-cluster',
      `${path} is of cluster ${header.clusterId}, ` +
        `${start.name} (${first.url}) belongs to ${start.clusterId ?? 'none yet'}: ` +
        'name a node of that cluster with --url',
    );
  }
  if (primary !== undefined) return { client: primary.client, name: primary.status.name, isPrimary: true };
  if (needsPrimary) {
    throw new ShiplogError(
      'no-primary',
      `none of the nodes that ${start.name} knows is the primary: start it again, or run this after a failover`,
    );
  }
  return { client: first, name: start.name, isPrimary: false };
}
