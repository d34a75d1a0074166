/**
 * The data directory of one node.
 *
 *   node.json         the node's id and role, which override the configuration
 *   CURRENT           which generation holds the data, and where its log began
 *   members.json      the nodes of the cluster
 *   lock              held while a process uses the directory
 *   restoring         exists until a restore has finished
 *   gen-000001/       one generation: a database and the log that continues it
 *     store.sqlite    (and SQLite's own -wal, -shm)
 *     wal/
 *     rewind/         exists during a rewind (see rewind-directory.ts)
 *   snapshots/        snapshot files that the node is serving
 *
 * To replace its data with a peer's snapshot (a reseed), a node builds a new generation and then points
 * CURRENT at it. Overwriting the database in place would be unsafe: SQLite would silently apply the old -wal
 * file to the new database.
 */
import * as v from 'valibot';
import { ShiplogError, messageOf, isDiskFull } from '../../base/errors.ts';
import { validated } from '../../base/schema.ts';
import { type Disk, type DiskLock, makeDurableDirectory } from '../../env/disk/disk.ts';
import { DurableJsonFile, readDurableJson, writeDurableJson } from '../../env/disk/durable-file.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { CLOCK_CORRECTIONS } from '../../protocol/clock-correction.ts';
import { EpochHistory, type Epoch, type LogPoint } from '../../protocol/epoch-history.ts';
import type { NodeRole } from '../../protocol/status-document.ts';
import { isSameFile } from '../../env/disk/file-mark.ts';
import {
  BLANK,
  type Fence,
  type Identity,
  type IdentityChange,
  changedFields,
  fromStored,
  toStored,
  IDENTITY_FORMAT_MAX,
} from './identity.ts';

const NODE_FILE = 'node.json';
const CURRENT_FILE = 'CURRENT';
export const RESTORE_MARK_FILE = 'restoring';
const GENERATION_NAME = /^gen-\d{6}$/;

export interface Generation {
  readonly name: string;
  readonly directory: string;
  readonly databasePath: string;
  readonly walDirectory: string;
}

export interface Current {
  readonly generation: Generation;
  readonly clusterId: string;
  /** The table's position when it was created or installed from a snapshot. The log starts there. */
  readonly base: LogPoint;
  readonly history: EpochHistory;
  /** The old generations that a rejoin has kept. They stay until an operator removes them. */
  readonly kept: readonly string[];
  /** A restore sets the number of the new cluster's first epoch here. */
  readonly firstEpochNumber?: number;
}

export class DataDirectory {
  readonly path: string;
  /** `Identity.closedTable` as it was before `open` erased it. */
  readonly closedTable: string | undefined;
  readonly #disk: Disk;
  readonly #logger: Logger;
  readonly #lock: DiskLock;
  readonly #nodeFile: DurableJsonFile;
  #identity: Identity;
  /** The identity that is durable in node.json. */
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
   * Locks the directory for this process and reads its metadata. Creates the directory if it is missing.
   * @throws ShiplogError `data-directory-in-use`, `data-directory-invalid`.
   */
  static async open(options: {
    disk: Disk;
    logger: Logger;
    path: string;
    newNodeId: () => string;
    /** Whether to accept a directory in which a restore has not finished. */
    isForRestore?: boolean;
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
    const names = await disk.list(path);
    await refuseForeignContent(disk, path, names);
    const lock = await disk.lock(`${path}/lock`);
    try {
      const { identity: stored, current } = await readDataDirectory(disk, path);
      const isBlank = current === undefined && (stored?.role ?? null) === null;
      if (isBlank && options.isForRestore !== true) refuseUnfinishedRestore(path, names);
      const identity = {
        ...(stored ?? { nodeId: options.newNodeId(), ...BLANK }),
        lockMark: stored?.lockMark ?? lock.fileMark,
      };
      const directory = new DataDirectory(disk, options.logger, path, lock, identity, current);
      // Erase `closedTable`, because the node is running again. A copied directory keeps it as proof that the
      // files were not copied in the middle of a write.
      //
      // Write node.json even if nothing changes, to find out early whether the directory is writable.
      if (identity.role !== null) {
        await directory
          .#setIdentity(directory.isCopy ? {} : { closedTable: undefined })
          .catch((error: unknown) => {
            // A full disk does not prevent the start, because the node can still serve reads.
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

  /** True if the directory was copied, or moved from another disk. The original node may still be running. */
  get isCopy(): boolean {
    return !isSameFile(this.#identity.lockMark, this.#lock.fileMark);
  }

  /** True if neither the directory nor its database file, whose mark is `tableMark`, is a copy. */
  isInPlace(tableMark: string | undefined): boolean {
    return hasOriginalFiles(this.#identity, { lockMark: this.#lock.fileMark, tableMark });
  }

  /** Records that this node has taken over a copied directory. Afterwards `isCopy` is false. */
  async own(nowMs: number): Promise<void> {
    if (!this.isCopy) return;
    const copiedMs = this.#identity.role === 'primary' ? nowMs : undefined;
    await this.#setIdentity({ lockMark: this.#lock.fileMark, copiedMs, closedTable: undefined });
  }

  /**
   * Turns a copied directory into a new replica that keeps the data. It needs a new id, because the original
   * still uses the old one. The copy of a read replica is one too.
   */
  async beginAs(nodeId: string): Promise<void> {
    const replicaRole = this.identity.replicaRole === 'read-replica' ? 'read-replica' : 'undecided';
    await this.#setIdentity({ ...BLANK, role: 'replica', replicaRole, nodeId });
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

  /** False during a write of node.json, and after a failed one. */
  get isIdentitySaved(): boolean {
    return this.#identity === this.#savedIdentity;
  }

  /** Returns true if node.json already holds the result of this change durably. */
  hasSaved(change: IdentityChange): boolean {
    return Object.entries(changedFields(this.#identity, change)).every(
      ([name, value]) => this.#savedIdentity[name as keyof Identity] === value,
    );
  }

  /** Applies a change to the identity at once, and resolves when node.json has it durably. */
  changeIdentity(change: IdentityChange): Promise<void> {
    return this.#setIdentity(changedFields(this.#identity, change));
  }

  /** Writes node.json again, after a full disk has made that fail. */
  saveIdentity(): Promise<void> {
    return this.#setIdentity({});
  }

  async #setIdentity(change: Partial<Identity>): Promise<void> {
    this.#identity = { ...this.#identity, ...change };
    // Calls may overlap, because `#nodeFile` runs its writes one at a time.
    let written = this.#identity;
    await this.#nodeFile.write(
      () => {
        written = this.#identity;
        return toStored(written);
      },
      () => {
        this.#savedIdentity = written;
      },
    );
  }

  /** Creates an empty generation, after removing any that an interrupted download has left behind. */
  async newGeneration(): Promise<Generation> {
    // A new replica retries every second, and each attempt may leave a generation, so log at the debug level.
    await this.#removeOtherGenerations('debug');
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
   * Switches to another generation atomically. The caller must sync its database and log first, and must not
   * call `close` until this call has finished.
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
      firstEpochNumber: current.firstEpochNumber,
    });
    this.#current = current;
    await this.#removeOtherGenerations('info');
  }

  /**
   * Leaves the node without data, by removing CURRENT. The next `newGeneration` deletes the files.
   *
   * Save the role `replica` first. With any other role, the node refuses to start without CURRENT.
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

  /** Returns the path of the data directory or of the current generation, if it is no longer in place. */
  async findMissing(): Promise<string | undefined> {
    if (!(await this.#lock.isInPlace())) return this.path;
    const current = this.#current;
    if (current === undefined || (await this.#disk.exists(current.generation.walDirectory))) return undefined;
    // During the `await`, the node may have switched to a new generation and deleted the old one itself.
    return this.#current === current ? current.generation.directory : undefined;
  }

  async close(): Promise<void> {
    await this.#nodeFile.close();
    await this.#lock.release();
  }
}

export function generationNamed(path: string, name: string): Generation {
  const directory = `${path}/${name}`;
  return { name, directory, databasePath: `${directory}/store.sqlite`, walDirectory: `${directory}/wal` };
}

/** Returns true if the lock file and the database file are those that the node last used, and not copies. */
export function hasOriginalFiles(
  identity: Identity,
  { lockMark, tableMark }: { readonly lockMark: string; readonly tableMark: string | undefined },
): boolean {
  return isSameFile(identity.lockMark, lockMark) && [undefined, tableMark].includes(identity.tableFile);
}

/**
 * Reads the directory's metadata and runs the startup checks on it. Does not lock the directory.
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

/** Reads node.json without locking the directory, for read-only tools. */
export async function readIdentity(disk: Disk, path: string): Promise<Identity | undefined> {
  return parseIdentity(path, await readDurableJson(disk, path, NODE_FILE, IDENTITY_FORMAT_MAX));
}

/** Reads the CURRENT file without locking the directory, for read-only tools. */
export async function readCurrent(disk: Disk, path: string): Promise<Current | undefined> {
  return parseCurrent(path, await readDurableJson(disk, path, CURRENT_FILE));
}

/** The names that are expected in a data directory. */
const OWN_NAME =
  /^(\..*|lost\+found|lock|restoring|snapshots|salvage|gen-\d{6}|(node\.json|CURRENT|members\.json|promises\.json|failover\.json)(\.tmp)?)$/;

/** Refuses a directory with unrelated files, so that a mistyped path does not become a data directory. */
async function refuseForeignContent(disk: Disk, path: string, names: readonly string[]): Promise<void> {
  const foreign = names.find((name) => !OWN_NAME.test(name));
  if (foreign === undefined || (await disk.exists(`${path}/${NODE_FILE}`))) return;
  throw new ShiplogError(
    'data-directory-invalid',
    `${path} holds ${foreign}, but no data of Shiplog: name an empty directory`,
  );
}

function refuseUnfinishedRestore(path: string, names: readonly string[]): void {
  if (!names.includes(RESTORE_MARK_FILE)) return;
  throw new ShiplogError(
    'data-directory-invalid',
    `a restore into ${path} has not finished: run it again, or empty the directory to start without data`,
  );
}

/**
 * Refuses a directory that has lost its CURRENT file or its node.json. Starting would be dangerous:
 * - Without CURRENT, the node would create a new cluster and wipe the data.
 * - Without node.json, the node would take its role from the configuration, which may be outdated.
 *
 * There are two exceptions. A directory with no role and no log segment comes from an interrupted first start
 * or restore. A replica that lacks only CURRENT can fetch its data again.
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

/** Only `nodeId` and `role` are required, because older releases lack other fields. */
const STORED_IDENTITY = v.object({
  nodeId: v.string(),
  role: v.nullable(v.picklist(['primary', 'replica'])),
  upstreamUrl: TEXT_OR_NULL,
  configuredFollow: TEXT_OR_NULL,
  followsPrimary: v.fallback(v.boolean(), false),
  replicaRole: v.fallback(v.optional(v.picklist(['member', 'read-replica', 'undecided'])), undefined),
  installedUnder: OPTIONAL_TEXT,
  lockMark: OPTIONAL_TEXT,
  copiedMs: v.fallback(v.optional(v.number()), undefined),
  clockAheadMs: v.fallback(v.optional(v.pipe(v.number(), v.safeInteger())), undefined),
  clockCorrections: v.fallback(v.optional(CLOCK_CORRECTIONS), undefined),
  closedTable: OPTIONAL_TEXT,
  tableFile: OPTIONAL_TEXT,
  archivedIn: OPTIONAL_TEXT,
  archiveRootMark: OPTIONAL_TEXT,
  encryptedIn: OPTIONAL_TEXT,
  reignEpochId: TEXT_OR_NULL,
  reignBeganIn: OPTIONAL_TEXT,
  earlyEpochId: OPTIONAL_TEXT,
  hasLent: v.fallback(v.optional(v.literal(true)), undefined),
  // Accept even a malformed fence, because discarding it would put the node back into service.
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
  return fromStored(identity);
}

/** `EpochHistory` validates the entries of `history`. */
const STORED_CURRENT = v.object({
  generation: v.pipe(v.string(), v.regex(GENERATION_NAME)),
  clusterId: v.string(),
  lsn: v.number(),
  chain: v.number(),
  history: v.custom<readonly Epoch[]>(Array.isArray),
  kept: v.fallback(v.array(v.unknown()), []),
  firstEpochNumber: v.optional(v.number()),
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
  const { generation, clusterId, lsn, chain, history, kept, firstEpochNumber } = current;
  return {
    generation: generationNamed(path, generation),
    clusterId,
    base: { lsn, chain },
    history: new EpochHistory(history),
    kept: kept.filter((name) => typeof name === 'string'),
    ...(firstEpochNumber !== undefined && { firstEpochNumber }),
  };
}
