/** Compares a salvage file, which holds writes lost in a failover, with the cluster's current values. */
import { ShiplogError } from '../../base/errors.ts';
import { isPageKey } from '../../protocol/pages.ts';
import { parsePosition } from '../../protocol/position.ts';
import type { Disk } from '../../env/disk/disk.ts';
import type { FoundPrimary } from '../../client/admin/find-primary.ts';
import type { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import { SalvageReader } from '../../cluster/salvage/salvage-reader.ts';
import { type ClassifiedWrite, LastWrites, classifyBatch } from './salvage-classification.ts';
import type { LocatedSalvage } from './salvage-location.ts';
import type { SalvagePages } from './salvage-pages.ts';

export interface ComparisonOptions {
  readonly disk: Disk;
  /** Searches for the primary. `first` is the client of the node at which the search began. */
  readonly findPrimary: () => Promise<FoundPrimary & { readonly first: ShiplogClient }>;
  /** Is called at the start of each pass over the file. */
  readonly startProgress: (pass: SalvagePass) => PassProgress;
  /** If set, only these keys are compared. */
  readonly keys: readonly string[] | undefined;
  /**
   * If true, the comparison fails when there is no primary. If false, it falls back to the first node,
   * whose data may be stale.
   */
  readonly needsPrimary: boolean;
}

type SalvagePass = 'reading' | 'comparing' | 'writing';

interface PassProgress {
  show(doneBytes: number, totalBytes: number): void;
  stop(): void;
}

export class SalvageComparison {
  readonly reader: SalvageReader;
  /** The client that reads the cluster's current values. It talks to the primary, if there is one. */
  readonly client: ShiplogClient;
  readonly nodeName: string;
  readonly isPrimary: boolean;
  readonly #startProgress: ComparisonOptions['startProgress'];
  readonly #lastWrites: LastWrites;
  readonly #keys: ReadonlySet<string> | undefined;

  private constructor(
    reader: SalvageReader,
    node: { client: ShiplogClient; name: string; isPrimary: boolean },
    lastWrites: LastWrites,
    { keys, startProgress }: ComparisonOptions,
  ) {
    this.#startProgress = startProgress;
    this.reader = reader;
    this.client = node.client;
    this.nodeName = node.name;
    this.isPrimary = node.isPrimary;
    this.#lastWrites = lastWrites;
    this.#keys = keys === undefined ? undefined : new Set(keys);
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
  static async open(file: LocatedSalvage, options: ComparisonOptions): Promise<SalvageComparison> {
    if (file.state === 'damaged') throw file.error;
    const lastWrites = new LastWrites();
    const progress = options.startProgress('reading');
    let reader: SalvageReader;
    try {
      reader = await SalvageReader.open(options.disk, file.path, {
        onProgress: (doneBytes, totalBytes) => progress.show(doneBytes, totalBytes),
        onOperation: (operation) => lastWrites.note(operation),
      });
    } finally {
      progress.stop();
    }
    const missing = options.keys?.find((key) => !lastWrites.has(key));
    if (missing !== undefined) {
      throw new ShiplogError(
        'not-found',
        `${file.path} has no operation on the key ${JSON.stringify(missing)}`,
      );
    }
    return new SalvageComparison(reader, await nodeToAsk(reader, options), lastWrites, options);
  }

  get pages(): SalvagePages {
    return this.#lastWrites.pages;
  }

  /** Returns the number of distinct keys in the file. */
  get keyCount(): number {
    return this.#lastWrites.keyCount;
  }

  /** Returns the number of keys in the file that the `keys` option did not select. */
  get leftOutCount(): number {
    return this.#keys === undefined ? 0 : this.keyCount - this.#keys.size;
  }

  /** Classifies each key's newest write, in batches and in the order of the file. */
  async *classified(): AsyncGenerator<readonly ClassifiedWrite[], void> {
    const abandoned = {
      history: this.reader.history,
      forkLsn: parsePosition(this.reader.header.forkPosition)!.lsn,
    };
    for await (const batch of this.batches('comparing')) {
      yield await classifyBatch(batch, this.client, abandoned);
    }
  }

  /** Yields each key's newest write in the salvage file, in batches. By default, it leaves pages out. */
  async *batches(
    pass: SalvagePass,
    isWanted = (key: string): boolean => this.#keys?.has(key) ?? !isPageKey(key),
  ): ReturnType<LastWrites['batches']> {
    const progress = this.#startProgress(pass);
    try {
      yield* this.#lastWrites.batches(this.reader, isWanted, (doneBytes) =>
        progress.show(doneBytes, this.reader.sizeBytes),
      );
    } finally {
      progress.stop();
    }
  }
}

async function nodeToAsk(
  { path, header }: SalvageReader,
  { findPrimary, needsPrimary }: ComparisonOptions,
): Promise<{ client: ShiplogClient; name: string; isPrimary: boolean }> {
  const { first, start, primary } = await findPrimary();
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
