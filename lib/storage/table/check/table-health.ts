/**
 * Tracks whether this node's table is sound. There are three checks:
 * - Reads and full scans find rows that don't match their checksums, and other damage (table-damage.ts).
 * - Full scans also find rows that another program or the disk has added or removed.
 * - Comparing table digests with the primary finds operations that were applied wrongly.
 *
 * The first two prove that this table is the wrong one, so the node repairs it (cluster/bootstrap/table-repair).
 * If two nodes only differ, either could be wrong. The node then reports the mismatch, and an operator decides.
 */
import type { DigestPoint, TableFinding } from '../../../protocol/digest-point.ts';
import type { EpochHistory } from '../../../protocol/epoch-history.ts';
import { messageOf } from '../../../base/errors.ts';
import { formatPosition } from '../../../protocol/position.ts';
import type { Clock } from '../../../env/time/clock.ts';
import type { Logger } from '../../../env/observe/logger.ts';
import { RESCUE_ADVICE } from '../../damage-remedy.ts';
import { TableAgreement } from './table-agreement.ts';
import { TableScrubber } from './table-scrubber.ts';
import type { RowsCheck, Store } from '../store.ts';
import { DAMAGED_KEYS_MAX, isDamage, unlessDamaged } from './table-damage.ts';
import type { VisibleTable } from '../visible-table.ts';

export interface TableHealthOptions {
  readonly store: Store;
  readonly table: Pick<VisibleTable, 'storedRow' | 'cacheFill'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly scrubIntervalMs: number;
  readonly history: () => EpochHistory;
}

/** The part of a primary's heartbeat that describes its table. */
export interface PrimaryDigests {
  readonly digests?: readonly DigestPoint[];
  readonly epoch: { readonly id: string };
}

type Finding = TableFinding & { readonly reason: string };

const REMEDIES = {
  rows:
    "the node repairs them from a peer; if no peer has them, write, delete or undo the keys that an admin's " +
    'shiplog status names',
  copy:
    "a replica fetches a sound primary's data by itself; promote a sound replica if this node is still the " +
    `primary; if it is alone, restore a backup, or stop it and ${RESCUE_ADVICE}`,
  difference: 'find the wrong table with shiplog verify DIRECTORY; if it is this one, run shiplog rejoin URL',
} as const;

export class TableHealth {
  readonly #options: TableHealthOptions;
  readonly #agreement: TableAgreement;
  readonly #scrubber: TableScrubber;
  /**
   * The result of the last scan. Undefined until the second one, because the first has nothing to compare
   * with.
   */
  #checked: (TableFinding & { readonly reason: string | null }) | undefined;
  /** Where the store's known damage was first found. */
  #damageLsn: number | undefined;
  #hasDigest = false;
  /** The remedy that the log has last named. Undefined while the table is not damaged. */
  #reportedRemedy: string | undefined;

  constructor(options: TableHealthOptions) {
    const { store, clock, scrubIntervalMs } = options;
    this.#options = options;
    this.#agreement = new TableAgreement(options.history);
    this.#scrubber = new TableScrubber({
      store,
      cacheFill: options.table.cacheFill,
      clock,
      intervalMs: scrubIntervalMs,
      onChecked: (check) => this.#noteCheck(check),
      onUnreadable: (error) => this.#noteUnreadable(error),
    });
    store.damage.found.listen(() => {
      this.#damageLsn ??= store.applied.lsn;
      this.#report();
    });
  }

  /** Undefined if no check has finished yet. */
  get finding(): (TableFinding & { readonly reason: string | null }) | undefined {
    const damage = this.#provenDamage ?? this.#difference ?? this.#rowDamage;
    if (damage !== undefined) return damage;
    const agreed = this.#agreement.finding;
    const lsn = Math.max(agreed?.lsn ?? 0, this.#checked?.lsn ?? 0);
    return agreed === undefined && this.#checked === undefined
      ? undefined
      : { isSound: true, lsn, reason: null };
  }

  /** Says why the table as a whole can't be trusted, if so. A few damaged rows don't count, because no read gets them. */
  get distrust(): string | undefined {
    return (this.#provenDamage ?? this.#difference)?.reason;
  }

  /** True if the table is certainly damaged, and repairing single rows won't do. */
  get needsCopy(): boolean {
    return this.#provenDamage !== undefined;
  }

  /** Undefined while the table is not damaged. */
  get remedy(): string | undefined {
    if (this.needsCopy) return REMEDIES.copy;
    return this.#difference ? REMEDIES.difference : this.#rowDamage && REMEDIES.rows;
  }

  get #provenDamage(): Finding | undefined {
    const { reason, hasMoreRows } = this.#options.store.damage;
    if (reason !== undefined) return this.#damageFinding(reason);
    if (hasMoreRows) return this.#damageFinding(`over ${DAMAGED_KEYS_MAX} rows do not match their checksums`);
    return this.#checked?.isSound === false ? { ...this.#checked, reason: this.#checked.reason! } : undefined;
  }

  get #difference(): Finding | undefined {
    const agreed = this.#agreement.finding;
    return agreed?.isSound === false
      ? { ...agreed, reason: "its rows differ from the primary's" }
      : undefined;
  }

  get #rowDamage(): Finding | undefined {
    const { rowCount } = this.#options.store.damage;
    if (rowCount === 0) return undefined;
    return this.#damageFinding(
      rowCount === 1 ? 'a row does not match its checksum' : `${rowCount} rows do not match their checksums`,
    );
  }

  #damageFinding(reason: string): Finding {
    return { isSound: false, lsn: this.#damageLsn ?? this.#options.store.applied.lsn, reason };
  }

  /** Forgets the damaged rows that a repair or a write has healed. After the last one, a scan looks for more. */
  recheckRows(): void {
    const { store, table } = this.#options;
    const { damage } = store;
    if (damage.rowCount === 0) return;
    for (const key of damage.keys) {
      if (unlessDamaged(() => [store.get(key), table.storedRow(key)], null) !== null) damage.forget(key);
    }
    if (damage.rowCount > 0 || damage.reason !== undefined) return;
    if (!damage.hasMoreRows) this.#damageLsn = undefined;
    this.#checked ??= { isSound: true, lsn: store.applied.lsn, reason: null };
    this.#scrubber.scanSoon();
    this.#report();
  }

  /** The digests that this node sends to its replicas. */
  get digests(): readonly DigestPoint[] {
    return this.#agreement.newest;
  }

  /** Call this after every transaction. */
  noteApplied(): void {
    const { rollingDigest } = this.#options.store;
    if (this.#options.table.cacheFill.wantsScan) this.#scrubber.scanSoon();
    if (this.#hasDigest && rollingDigest === undefined) this.#regainDigest();
    this.#hasDigest = rollingDigest !== undefined;
    if (rollingDigest === undefined) return;
    this.#agreement.noteOwn(rollingDigest);
    this.#report();
  }

  /** While rows are damaged, a scan would be in vain. `recheckRows` starts one later. */
  #regainDigest(): void {
    if (this.#options.store.damage.rowCount === 0) this.#scrubber.scanSoon();
  }

  notePrimary({ digests, epoch }: PrimaryDigests): void {
    if (digests === undefined) return;
    this.#agreement.notePrimary(digests, epoch.id);
    this.#report();
  }

  /** Call this when the node becomes the primary. Its table is then the reference, which only scans check. */
  beginTerm(): void {
    if (this.#agreement.finding?.isSound === false) {
      this.#options.logger.warn(
        "the table of this new primary differed from the former primary's: " +
          "from now on replicas are compared with this node's table",
        {
          whatToDo:
            'if a replica is now called damaged, ' +
            '`shiplog verify DIRECTORY` tells which of the two tables is right',
        },
      );
    }
    this.#agreement.forgetPrimary();
    this.#report();
  }

  /**
   * Scans the whole table immediately.
   * @returns true if the rows still match what this node wrote.
   */
  async check(): Promise<boolean> {
    const { isSound, damagedKeys } = await this.#scrubber.check();
    return isSound === true && damagedKeys === undefined;
  }

  #noteCheck({ isSound, lsn, rowCount, digest, damagedKeys }: RowsCheck): void {
    if (digest === null) this.#regainDigest();
    if (isSound !== null) {
      const since = isSound || this.#checked?.isSound !== false ? lsn : this.#checked.lsn;
      this.#checked = {
        isSound,
        lsn: since,
        reason: 'rows differ from what this node has written: another program has changed them, or the disk',
      };
      this.#options.logger.info('scrubbed the table', {
        rows: rowCount,
        isSound: isSound && damagedKeys === undefined,
      });
    }
    this.noteApplied();
    this.#report();
  }

  #noteUnreadable(error: unknown): void {
    if (isDamage(error)) return;
    this.#checked = {
      isSound: false,
      lsn: this.#options.store.applied.lsn,
      reason: `it can not be read: ${messageOf(error)}`,
    };
    this.#report();
  }

  #report(): void {
    const { logger, history } = this.#options;
    const { finding, remedy } = this;
    if (remedy === this.#reportedRemedy) return;
    this.#reportedRemedy = remedy;
    if (finding === undefined) return;
    const position = formatPosition(history().positionOf(finding.lsn));
    if (remedy !== undefined) {
      logger.error("this node's table is damaged", {
        reason: finding.reason,
        position,
        whatToDo: remedy,
      });
    } else {
      logger.info("this node's table is sound again", { position });
    }
  }

  async stop(): Promise<void> {
    await this.#scrubber.stop();
  }
}
