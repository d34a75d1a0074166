/** Tells the operator when a stored format begins, and when its beginning fails. */
import type { Logger } from '../../env/observe/logger.ts';
import { LogOnce } from '../../env/observe/log-once.ts';
import { type Check, type CheckSource, triedCheck } from '../../protocol/check-document.ts';
import { gatedFormatsThrough } from '../../protocol/format-gate.ts';
import type { Store } from '../../storage/table/store.ts';
import type { VisibleTable } from '../../storage/table/visible-table.ts';
import type { FormatStarter } from '../../write/background/format-starter.ts';

export interface FormatCheckOptions {
  readonly store: Pick<Store, 'indexFailure'>;
  readonly table: Pick<VisibleTable, 'writeLevel'>;
  readonly starter: Pick<FormatStarter, 'failure'>;
  readonly logger: Logger;
}

const NAME = 'table-format';
const NO_INDEX = "the new index of expiry times can't be built";

export class FormatCheck implements CheckSource {
  readonly #options: FormatCheckOptions;
  readonly #indexWarning: LogOnce;
  #writeLevel: number;

  constructor(options: FormatCheckOptions) {
    this.#options = options;
    this.#indexWarning = new LogOnce(options.logger, `${NO_INDEX}; trying again later`);
    this.#writeLevel = options.table.writeLevel;
  }

  /** Call this after each of SQLite's transactions. */
  noteApplied(): void {
    const { store, table, logger } = this.#options;
    if (table.writeLevel > this.#writeLevel) {
      const formats = gatedFormatsThrough(table.writeLevel).slice(
        gatedFormatsThrough(this.#writeLevel).length,
      );
      if (formats.length > 0) {
        logger.info("a format has begun, which earlier releases can't read", { formats: formats.join(', ') });
      }
      this.#writeLevel = table.writeLevel;
    }
    if (store.indexFailure !== undefined) this.#indexWarning.note(store.indexFailure);
    else if (this.#indexWarning.reason !== undefined) {
      this.#indexWarning.end();
      logger.info('the new index of expiry times is built');
    }
  }

  /** The check is listed only while it fails, because most nodes have no format to begin. */
  checks(): readonly Check[] {
    const { store, starter } = this.#options;
    if (store.indexFailure !== undefined) {
      const remedy =
        "make room on the data's disk and in the temporary directory; the node tries again by itself";
      return [triedCheck(NAME, { cause: `${NO_INDEX}: ${store.indexFailure}`, remedy })];
    }
    if (starter.failure === undefined) return [];
    const remedy = 'fix that error; the node tries again by itself';
    return [
      triedCheck(NAME, { cause: `it can't begin the format expiryBuckets: ${starter.failure}`, remedy }),
    ];
  }
}
