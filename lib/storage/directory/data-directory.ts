/**
 * The data directory of one node.
 *
 *   node.json         who this node is and which role it has; wins over the configuration
 *   CURRENT           which generation holds the data, and where its log began
 *   members.json      the nodes of the cluster
 *   lock              held while a process uses the directory
 *   gen-000001/       one generation: a database and the log that continues it
 *     store.sqlite    (and SQLite's own -wal, -shm)
 *     wal/
 *   snapshots/        files being served
 *
 * A reseed builds the next generation aside and switches CURRENT by one rename: a database is never
 * replaced in place, because SQLite would replay the old -wal into the new file and call it fine.
 */
import { dirname } from 'node:path';
import * as v from 'valibot';
import { EpochHistory, type Epoch, type LogPoint } from '../../protocol/epoch-history.ts';
import { ShiplogError, messageOf, isDiskFull } from '../../base/errors.ts';
import { validated } from '../../base/schema.ts';
import { DurableJsonFile, readDurableJson, writeDurableJson } from '../../env/disk/durable-file.ts';
import type { Disk, DiskLock } from '../../env/disk/disk.ts';
import type { Logger } from '../../env/observe/logger.ts';
import type { NodeRole } from '../../protocol/status-document.ts';

const NODE_FILE = 'node.json';
const CURRENT_FILE = 'CURRENT';
const GENERATION_NAME = /^gen-\d{6}$/;

export interface Identity {
  readonly nodeId: string;
  /** Null until the first start has decided it. */
  readonly role: NodeRole | null;
  /** A replica's upstream as it last was. */
  readonly upstreamUrl: string | null;
  /**
   * What the configuration said of `follow` when the upstream was chosen: a later change counts, an old file
   * does not.
   */
  readonly configuredFollow: string | null;
  /**
   * Has this upstream been the primary while it was followed? Then it is left when it is not any more:
   * who follows a primary is its member. False for a replica that was given, and in old files.
   */
  readonly followsPrimary: boolean;
  /** Id of the last epoch in which this node was the primary: operations of it are its own to set aside. */
  readonly reignEpochId: string | null;
  /**
   * Id of the epoch with which that reign began, where this node has opened others since without following
   * anybody between.
   */
  readonly reignBeganIn?: string | undefined;
  /** Why this node must not take part as it was, also after a restart. */
  readonly fence: Fence | null;
  /**
   * Id of the epoch to which this node was promised when its data was installed: what it holds beyond that
   * may be set aside.
   */
  readonly installedUnder?: string | undefined;
  /**
   * Mark of the lock file beside this one: where another lies there, the directory is a copy. Absent in files
   * of older versions.
   */
  readonly lockMark?: string | undefined;
  /** See `PeerState.copiedMs`. */
  readonly copiedMs?: number | undefined;
  /**
   * So far is the clock of this machine ahead of the time of the cluster; absent where that has never
   * mattered.
   */
  readonly clockAheadMs?: number | undefined;
  /** Mark of the table that a clean stop has left: see `StoreProvider.markOf`. */
  readonly closedTable?: string | undefined;
  /**
   * Mark of the table's file: where it is another one, it came from a backup. Absent in files of older
   * versions.
   */
  readonly tableFile?: string | undefined;
}

/** What a node starts with that has done nothing yet. */
const BLANK = {
  role: null,
  upstreamUrl: null,
  configuredFollow: null,
  followsPrimary: false,
  reignEpochId: null,
  reignBeganIn: undefined,
  fence: null,
  installedUnder: undefined,
  copiedMs: undefined,
  closedTable: undefined,
} as const;

export interface Fence {
  readonly kind: 'superseded' | 'conflict' | 'lost-data' | 'diverged';
  readonly reason: string;
  /** The content differs where the histories agree: following again would be refused again. */
  readonly isDamage?: boolean;
  /** The upstream belongs to another cluster, which says nothing about this node's own. */
  readonly isForeign?: boolean;
}

export interface Generation {
  readonly name: string;
  readonly directory: string;
  readonly databasePath: string;
  readonly walDirectory: string;
}

export interface Current {
  readonly generation: Generation;
  readonly clusterId: string;
  /** Where the generation's log began: the position of its first database. */
  readonly base: LogPoint;
  readonly history: EpochHistory;
  /** Names of generations that a rejoin left beside the salvage file, until somebody removes them. */
  readonly kept: readonly string[];
}

export class DataDirectory {
  readonly path: string;
  /** As the last stop has left it: see `Identity`. */
  readonly closedTable: string | undefined;
  readonly #disk: Disk;
  readonly #logger: Logger;
  readonly #lock: DiskLock;
  readonly #nodeFile: DurableJsonFile;
  #identity: Identity;
  /** What the file holds. */
  #savedIdentity: Identity;
  #current: Current | undefined;

  private constructor(
    disk: Disk,
    logger: Logger,
    path: string,
    lock: DiskLock,
    identity: Identity,
    current: Current | undefined,
  ) {
    this.#disk = disk;
    this.#logger = logger;
    this.path = path;
    this.#lock = lock;
    this.#nodeFile = new DurableJsonFile(disk, path, NODE_FILE);
    this.#identity = identity;
    this.closedTable = identity.closedTable;
    this.#savedIdentity = identity;
    this.#current = current;
  }

  /**
   * Takes the directory for this process and reads what it says; makes it where it is missing.
   * @throws ShiplogError `data-directory-in-use`, `data-directory-invalid`.
   */
  static async open(options: {
    disk: Disk;
    logger: Logger;
    path: string;
    newNodeId: () => string;
  }): Promise<DataDirectory> {
    const { disk, path } = options;
    try {
      await makeDurableDirectory(disk, path);
    } catch (error) {
      throw new ShiplogError(
        'data-directory-invalid',
        `the data directory ${path} can not be used: ${messageOf(error)}`,
        { cause: error },
      );
    }
    await refuseForeignContent(disk, path);
    const lock = await disk.lock(`${path}/lock`);
    try {
      const { identity: stored, current } = await readDataDirectory(disk, path);
      const identity = {
        ...(stored ?? { nodeId: options.newNodeId(), ...BLANK }),
        lockMark: stored?.lockMark ?? lock.fileMark,
      };
      const directory = new DataDirectory(disk, options.logger, path, lock, identity, current);
      // Also shows that the directory can be written, before anything depends on it.
      if (identity.role !== null) {
        await directory
          .setIdentity(directory.isCopy ? {} : { closedTable: undefined })
          .catch((error: unknown) => {
            // What is there can still be read.
            if (!isDiskFull(error)) throw error;
            options.logger.warn('the disk is full: this node starts with what it has', {
              reason: error.message,
            });
          });
      }
      return directory;
    } catch (error) {
      await lock.release();
      throw error;
    }
  }

  get identity(): Identity {
    return this.#identity;
  }

  /** The files were copied from the directory of a node, or moved from another disk: that node may live. */
  get isCopy(): boolean {
    return this.#identity.lockMark !== this.#lock.fileMark;
  }

  /** The directory is this node's own from here on, and no copy any more. */
  async own(nowMs: number): Promise<void> {
    if (!this.isCopy) return;
    const copiedMs = this.#identity.role === 'primary' ? nowMs : undefined;
    await this.setIdentity({ lockMark: this.#lock.fileMark, copiedMs, closedTable: undefined });
  }

  /**
   * The node that this is a copy of goes on elsewhere: here, a replica without a past begins, which has the
   * data already.
   */
  async beginAs(nodeId: string): Promise<void> {
    await this.setIdentity({ ...BLANK, role: 'replica', nodeId });
  }

  get current(): Current | undefined {
    return this.#current;
  }

  get snapshotDirectory(): string {
    return `${this.path}/snapshots`;
  }

  set onDiskFailed(listener: DurableJsonFile['onDiskFailed']) {
    this.#nodeFile.onDiskFailed = listener;
  }

  /** False while a change is on its way to the disk, and after one that found no room there. */
  get isIdentitySaved(): boolean {
    return this.#identity === this.#savedIdentity;
  }

  /** Does the file say so already? */
  hasSaved(part: Partial<Identity>): boolean {
    return Object.entries(part).every(
      ([name, value]) => this.#savedIdentity[name as keyof Identity] === value,
    );
  }

  /** Makes a change of role durable. From here on it wins over the configuration. */
  async setIdentity(change: Partial<Identity>): Promise<void> {
    this.#identity = { ...this.#identity, ...change };
    // One after another: a fence doesn't wait for the change of role that it comes across.
    await this.#nodeFile.write(
      () => this.#identity,
      (identity) => {
        this.#savedIdentity = identity;
      },
    );
  }

  /** An empty generation with a name that was never used. What an interrupted attempt left is removed. */
  async newGeneration(): Promise<Generation> {
    // A bootstrap that gets no snapshot comes by here every second.
    await this.#removeOtherGenerations('debug');
    // Those that are kept hold their names too, also where CURRENT has moved on.
    const names = [
      ...(await this.#generationNames()),
      ...(this.#current === undefined ? [] : [this.#current.generation.name]),
    ];
    const last = Math.max(0, ...names.map((name) => Number(name.slice('gen-'.length))));
    const generation = generationNamed(this.path, `gen-${String(last + 1).padStart(6, '0')}`);
    await this.#disk.makeDirectory(generation.walDirectory);
    await this.#disk.syncDirectory(generation.directory);
    await this.#disk.syncDirectory(this.path);
    return generation;
  }

  /**
   * The switch: after it, the generation is the data. Its files must be synced. Whoever calls this has to
   * have ended before `close`.
   */
  async setCurrent(current: Current): Promise<void> {
    await this.#disk.syncDirectory(current.generation.directory);
    await writeDurableJson(this.#disk, this.path, CURRENT_FILE, {
      generation: current.generation.name,
      database: 'store.sqlite',
      clusterId: current.clusterId,
      lsn: current.base.lsn,
      chain: current.base.chain,
      firstSegment: current.base.lsn + 1,
      history: current.history.toJSON(),
      kept: current.kept,
    });
    this.#current = current;
    await this.#removeOtherGenerations('info');
  }

  /**
   * Leaves the directory without data; `newGeneration` removes the files. The role must be `replica` on the
   * disk already, because a start refuses any other directory that lacks CURRENT.
   */
  async dropCurrent(): Promise<void> {
    this.#current = undefined;
    await this.#disk.remove(`${this.path}/${CURRENT_FILE}`);
    await this.#disk.syncDirectory(this.path);
  }

  async #removeOtherGenerations(logLevel: 'debug' | 'info'): Promise<void> {
    for (const name of await this.#generationNames()) {
      if (name === this.#current?.generation.name || this.#current?.kept.includes(name) === true) continue;
      this.#logger[logLevel]('removing a generation that is not current', { path: `${this.path}/${name}` });
      await this.#disk.remove(`${this.path}/${name}`);
    }
    await this.#disk.syncDirectory(this.path);
  }

  async #generationNames(): Promise<string[]> {
    return (await this.#disk.list(this.path)).filter((name) => GENERATION_NAME.test(name));
  }

  /**
   * @returns the path at which something else is by now, or nothing: this directory's or its generation's.
   */
  async findMissing(): Promise<string | undefined> {
    if (!(await this.#lock.isInPlace())) return this.path;
    const current = this.#current;
    if (current === undefined || (await this.#disk.exists(current.generation.walDirectory))) return undefined;
    // Another generation may have taken its place meanwhile.
    return this.#current === current ? current.generation.directory : undefined;
  }

  async close(): Promise<void> {
    await this.#nodeFile.close();
    await this.#lock.release();
  }
}

/**
 * Its name, and those of parents that are missing too, are durable afterwards: what is acknowledged lies
 * below them.
 */
async function makeDurableDirectory(disk: Disk, path: string): Promise<void> {
  const parents: string[] = [];
  for (let each = path; !(await disk.exists(each)) && dirname(each) !== each; each = dirname(each)) {
    parents.push(dirname(each));
  }
  await disk.makeDirectory(path);
  for (const parent of parents) await disk.syncDirectory(parent);
}

export function generationNamed(path: string, name: string): Generation {
  const directory = `${path}/${name}`;
  return { name, directory, databasePath: `${directory}/store.sqlite`, walDirectory: `${directory}/wal` };
}

/**
 * What a start finds there, and refuses as a start does, without taking the directory.
 * @throws ShiplogError `data-directory-invalid`.
 */
export async function readDataDirectory(
  disk: Disk,
  path: string,
): Promise<{ readonly identity: Identity | undefined; readonly current: Current | undefined }> {
  const identity = await readIdentity(disk, path);
  const current = await readCurrent(disk, path);
  await refuseLostFile(disk, path, identity?.role ?? null, current);
  return { identity, current };
}

/** Who a data directory belongs to, without taking it: for tools that only read. */
export async function readIdentity(disk: Disk, path: string): Promise<Identity | undefined> {
  return parseIdentity(path, await readDurableJson(disk, path, NODE_FILE));
}

/** What CURRENT says, without taking the directory: for tools that only read. */
export async function readCurrent(disk: Disk, path: string): Promise<Current | undefined> {
  return parseCurrent(path, await readDurableJson(disk, path, CURRENT_FILE));
}

/** What a data directory may hold; also what mkfs makes, and dot files. */
const OWN_NAME =
  /^(\..*|lost\+found|lock|snapshots|salvage|gen-\d{6}|(node\.json|CURRENT|members\.json|promises\.json)(\.tmp)?)$/;

/** A slip in a path must not turn somebody's directory into a data directory. */
async function refuseForeignContent(disk: Disk, path: string): Promise<void> {
  const foreign = (await disk.list(path)).find((name) => !OWN_NAME.test(name));
  if (foreign === undefined || (await disk.exists(`${path}/${NODE_FILE}`))) return;
  throw new ShiplogError(
    'data-directory-invalid',
    `${path} holds ${foreign}, but no data of Shiplog: name an empty directory`,
  );
}

/**
 * Founding over data whose CURRENT was lost would wipe it, and data without node.json would take its
 * role from the configuration. A founding or restore that was interrupted leaves neither a role nor a
 * segment behind; a replica's data can be had again.
 */
async function refuseLostFile(
  disk: Disk,
  path: string,
  role: NodeRole | null,
  current: Current | undefined,
): Promise<void> {
  if (current !== undefined ? role !== null : role === 'replica') return;
  let hasSegments = false;
  for (const name of await disk.list(path)) {
    if (!GENERATION_NAME.test(name)) continue;
    const files = await disk.list(generationNamed(path, name).walDirectory);
    hasSegments ||= files.some((file) => file.endsWith('.wal'));
  }
  if (!hasSegments && role === null) return;
  const missing = current === undefined ? CURRENT_FILE : NODE_FILE;
  throw new ShiplogError(
    'data-directory-invalid',
    `${path} holds data, but its ${missing} file is missing: put back a copy of the file, ` +
      'or restore the node from a snapshot',
  );
}

const TEXT_OR_NULL = v.fallback(v.nullable(v.string()), null);
const OPTIONAL_TEXT = v.fallback(v.optional(v.string()), undefined);

/**
 * The content of node.json. Only `nodeId` and `role` are required, because older releases lack other fields.
 */
const STORED_IDENTITY = v.object({
  nodeId: v.string(),
  role: v.nullable(v.picklist(['primary', 'replica'])),
  upstreamUrl: TEXT_OR_NULL,
  configuredFollow: TEXT_OR_NULL,
  followsPrimary: v.fallback(v.boolean(), false),
  installedUnder: OPTIONAL_TEXT,
  lockMark: OPTIONAL_TEXT,
  copiedMs: v.fallback(v.optional(v.number()), undefined),
  clockAheadMs: v.fallback(v.optional(v.pipe(v.number(), v.safeInteger())), undefined),
  closedTable: OPTIONAL_TEXT,
  tableFile: OPTIONAL_TEXT,
  reignEpochId: TEXT_OR_NULL,
  reignBeganIn: OPTIONAL_TEXT,
  // Any stored value is kept: dropping a fence of an unknown shape would let a fenced node serve again.
  fence: v.nullish(
    v.custom<Fence>(() => true),
    null,
  ),
});

function parseIdentity(path: string, stored: unknown): Identity | undefined {
  if (stored === undefined) return undefined;
  const identity = validated(STORED_IDENTITY, stored);
  if (identity === undefined) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path}/${NODE_FILE} lacks a node id or has an unknown role`,
    );
  }
  return identity;
}

/** The fields of the CURRENT file that a node reads. `EpochHistory` checks the epochs. */
const STORED_CURRENT = v.object({
  generation: v.pipe(v.string(), v.regex(GENERATION_NAME)),
  clusterId: v.string(),
  lsn: v.number(),
  chain: v.number(),
  history: v.custom<readonly Epoch[]>(Array.isArray),
  kept: v.fallback(v.array(v.unknown()), []),
});

function parseCurrent(path: string, stored: unknown): Current | undefined {
  if (stored === undefined) return undefined;
  const current = validated(STORED_CURRENT, stored);
  if (current === undefined) {
    throw new ShiplogError(
      'data-directory-invalid',
      `${path}/${CURRENT_FILE} lacks a generation, cluster id or position`,
    );
  }
  const { generation, clusterId, lsn, chain, history, kept } = current;
  return {
    generation: generationNamed(path, generation),
    clusterId,
    base: { lsn, chain },
    history: new EpochHistory(history),
    kept: kept.filter((name) => typeof name === 'string'),
  };
}
