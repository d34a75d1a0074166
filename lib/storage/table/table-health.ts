/**
 * Tracks whether this node's table is sound. There are two checks:
 * - Full scans find rows that another program or the disk has changed.
 * - Comparing table digests with the primary finds operations that were applied wrongly.
 *
 * If two nodes differ, either could be wrong. So the node only reports the mismatch, and an operator decides.
 */
import type { DigestPoint, TableFinding } from '../../protocol/digest-point.ts';
import type { EpochHistory } from '../../protocol/epoch-history.ts';
import { messageOf } from '../../base/errors.ts';
import { formatPosition } from '../../protocol/position.ts';
import type { Clock } from '../../env/time/clock.ts';
import type { Logger } from '../../env/observe/logger.ts';
import { TableAgreement } from './table-agreement.ts';
import { TableScrubber } from './table-scrubber.ts';
import type { RowsCheck, Store } from './store.ts';

export interface TableHealthOptions {
  readonly store: Store;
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

const WHAT_TO_DO =
  'on a replica, `shiplog rejoin URL` replaces its data; `shiplog verify URL URL` compares nodes, ' +
  '`shiplog verify DIRECTORY` finds the rows while the node is stopped';

export class TableHealth {
  readonly #options: TableHealthOptions;
  readonly #agreement: TableAgreement;
  readonly #scrubber: TableScrubber;
  /**
   * The result of the last scan. Undefined until the second one, because the first has nothing to compare
   * with.
   */
  #checked: (TableFinding & { readonly reason: string }) | undefined;
  #isReported = false;

  constructor(options: TableHealthOptions) {
    const { store, clock, scrubIntervalMs } = options;
    this.#options = options;
    this.#agreement = new TableAgreement(options.history);
    this.#scrubber = new TableScrubber({
      store,
      clock,
      intervalMs: scrubIntervalMs,
      onChecked: (check) => this.#noteCheck(check),
      onUnreadable: (error) => this.#noteUnreadable(error),
    });
  }

  /** Undefined if no check has finished yet. */
  get finding(): (TableFinding & { readonly reason: string | null }) | undefined {
    const agreed = this.#agreement.finding;
    if (this.#checked?.isSound === false) return this.#checked;
    if (agreed?.isSound === false) return { ...agreed, reason: "its rows differ from the primary's" };
    const lsn = Math.max(agreed?.lsn ?? 0, this.#checked?.lsn ?? 0);
    return agreed === undefined && this.#checked === undefined
      ? undefined
      : { isSound: true, lsn, reason: null };
  }

  /** The digests that this node sends to its replicas. */
  get digests(): readonly DigestPoint[] {
    return this.#agreement.newest;
  }

  /** Call this after every transaction. */
  noteApplied(): void {
    const { rollingDigest } = this.#options.store;
    if (rollingDigest === undefined) return;
    this.#agreement.noteOwn(rollingDigest);
    this.#report();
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
    return (await this.#scrubber.check()).isSound === true;
  }

  #noteCheck({ isSound, lsn, rowCount }: RowsCheck): void {
    if (isSound !== null) {
      const since = isSound || this.#checked?.isSound !== false ? lsn : this.#checked.lsn;
      this.#checked = {
        isSound,
        lsn: since,
        reason: 'rows differ from what this node has written: another program has changed them, or the disk',
      };
      this.#options.logger.info('scrubbed the table', { rows: rowCount, isSound });
    }
    this.noteApplied();
    this.#report();
  }

  #noteUnreadable(error: unknown): void {
    this.#checked = {
      isSound: false,
      lsn: this.#options.store.applied.lsn,
      reason: `it can not be read: ${messageOf(error)}`,
    };
    this.#report();
  }

  #report(): void {
    const { logger, history } = this.#options;
    const { finding } = this;
    const isDamaged = finding?.isSound === false;
    if (isDamaged === this.#isReported) return;
    this.#isReported = isDamaged;
    if (finding === undefined) return;
    const position = formatPosition(history().positionOf(finding.lsn));
    if (isDamaged) {
      logger.error("this node's table is damaged", {
        reason: finding.reason,
        position,
        whatToDo: WHAT_TO_DO,
      });
    } else {
      logger.info("this node's table is sound again", { position });
    }
  }

  async stop(): Promise<void> {
    await this.#scrubber.stop();
  }
}
