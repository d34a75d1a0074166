/**
 * New kinds of writes get into the log once every node that reads it knows them: an older one would drop what
 * it doesn't know in silence, and have another table. From the first such write on, nodes that don't know it
 * are refused.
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
  /** See `protocol/write-level`. Undefined of a member that has not said it to any node of this release. */
  readonly writeLevel?: number | undefined;
}

export interface KnownWritesOptions {
  /** What the log has, or had. */
  readonly levelInLog: () => number;
  /** Members and followers, without this node. */
  readonly readers: () => readonly WriteReader[];
}

export class KnownWrites {
  readonly #options: KnownWritesOptions;
  /** A write of this level may be on its way into the log. */
  #admittedLevel = 0;

  constructor(options: KnownWritesOptions) {
    this.#options = options;
  }

  /** What whoever reads the log has to know. */
  get neededLevel(): number {
    return Math.max(this.#admittedLevel, this.#options.levelInLog());
  }

  /**
   * To be called before a write of this kind is taken.
   * @throws ShiplogError `outdated-member` where a member doesn't know it.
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

  /** @throws ShiplogError `outdated-member` where a follower of this level would lose something. */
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
 * For replicas that pass such a write on: a primary that doesn't know it would carry it out as another one.
 * @throws ShiplogError `outdated-member`.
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

/** In the request for the log: earlier releases refuse parameters that they don't know. */
const LEVEL_HEADER = 'shiplog-write-level';

export const OWN_LEVEL_HEADERS = { [LEVEL_HEADER]: String(OWN_WRITE_LEVEL) } as const;

/** Undefined where it does not say: then it knows the first level. */
export function writeLevelIn(headers: Readonly<Record<string, string>>): number | undefined {
  const text = headers[LEVEL_HEADER];
  return text !== undefined && /^\d{1,4}$/.test(text) ? Number(text) : undefined;
}
