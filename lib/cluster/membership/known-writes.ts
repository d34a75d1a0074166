/**
 * Keeps new kinds of write away from older nodes during a rolling upgrade. An older node would silently skip
 * a write that it cannot decode, and its table would diverge. There are two rules:
 * - A new kind of write is refused until every node that reads the log can decode it.
 * - Once the log contains such a write, followers that cannot decode it are refused.
 */
import { ShiplogError } from '../../base/errors.ts';
import {
  FIRST_WRITE_LEVEL,
  OWN_WRITE_LEVEL,
  WRITE_KINDS,
  type WriteKind,
  writesBetween,
} from '../../protocol/write-level.ts';

export interface WriteReader {
  readonly name: string;
  /**
   * The newest version of the log's operation format that the node can decode (see `protocol/write-level`),
   * or undefined if the node has not reported it yet.
   */
  readonly writeLevel?: number | undefined;
}

export interface KnownWritesOptions {
  /**
   * Returns the highest write level that the log has ever contained. A write level is a version of the
   * operation format.
   */
  readonly levelInLog: () => number;
  /** Lists all members and followers except this node. */
  readonly readers: () => readonly WriteReader[];
}

export class KnownWrites {
  readonly #options: KnownWritesOptions;
  /**
   * The highest write level that any accepted write needs. Checking the log is not enough, because an
   * accepted write may not have reached the log yet.
   */
  #admittedLevel = 0;

  constructor(options: KnownWritesOptions) {
    this.#options = options;
  }

  /** Returns the version of the operation format that every reader of the log must support. */
  get neededLevel(): number {
    return Math.max(this.#admittedLevel, this.#options.levelInLog());
  }

  /**
   * Checks that every reader can decode this kind of write. Call this before accepting the write.
   * @throws ShiplogError `outdated-member` if a member cannot decode it.
   */
  admit(kind: WriteKind): void {
    const { level, what } = WRITE_KINDS[kind];
    if (level <= this.neededLevel) return;
    for (const { name, writeLevel } of this.#options.readers()) {
      if (writeLevel === undefined) {
        throw new ShiplogError(
          'outdated-member',
          `the member ${name} has not said yet whether it knows ${what}: ` +
            'start it with the release of this node, ' +
            `or take it from the cluster with shiplog forget ${name}`,
        );
      }
      if (writeLevel < level) {
        throw new ShiplogError(
          'outdated-member',
          `the member ${name} runs an earlier release, which does not know ${what}: upgrade it first`,
        );
      }
    }
    this.#admittedLevel = level;
  }

  /** Works like `admit` for a kind of write that has an older substitute, and returns false for a refusal. */
  tryAdmit(kind: WriteKind): boolean {
    if (!this.isKnownToAll(kind)) return false;
    this.admit(kind);
    return true;
  }

  /** Returns whether every member and follower supports this kind of write. Unlike `admit`, it refuses nothing. */
  isKnownToAll(kind: WriteKind): boolean {
    const { level } = WRITE_KINDS[kind];
    return this.#options.readers().every(({ writeLevel = FIRST_WRITE_LEVEL }) => writeLevel >= level);
  }

  /**
   * Refuses a follower whose release is too old to decode everything in the log.
   * @param writeLevel the newest version of the operation format that the follower can decode.
   * @throws ShiplogError `outdated-member`.
   */
  refuseOutdated(writeLevel: number): void {
    const needed = this.neededLevel;
    if (writeLevel < needed) {
      throw new ShiplogError(
        'outdated-member',
        `this log has ${writesBetween(writeLevel, needed)}, which your release does not know: ` +
          'upgrade this node to the release of the others',
      );
    }
  }
}

/**
 * Checks that the primary supports this kind of write, before a replica forwards it. A primary on an older
 * release would misinterpret the write.
 * @throws ShiplogError `outdated-member` if the primary does not support it.
 */
export function refuseUnknownTo(primary: WriteReader | undefined, kind: WriteKind): void {
  const { level, what } = WRITE_KINDS[kind];
  if (primary === undefined || (primary.writeLevel ?? FIRST_WRITE_LEVEL) >= level) return;
  throw new ShiplogError(
    'outdated-member',
    `nothing was written: the primary ${primary.name} runs an earlier release, ` +
      `which does not know ${what}: upgrade it first`,
  );
}

/**
 * In this header, a follower states the newest version of the operation format that it can decode. A query
 * parameter would not work, because earlier releases refuse unknown query parameters.
 */
const LEVEL_HEADER = 'shiplog-write-level';

export const OWN_LEVEL_HEADERS = { [LEVEL_HEADER]: String(OWN_WRITE_LEVEL) } as const;

/**
 * Reads a follower's write level from its request headers. The level is the newest version of the operation
 * format that the follower can decode. Returns undefined if there is no valid header, which means that the
 * follower supports only the first level.
 */
export function writeLevelIn(headers: Readonly<Record<string, string>>): number | undefined {
  const text = headers[LEVEL_HEADER];
  return text !== undefined && /^\d{1,4}$/.test(text) ? Number(text) : undefined;
}
