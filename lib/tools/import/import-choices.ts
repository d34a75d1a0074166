/**
 * Handles imported data that is ambiguous or that Shiplog can't store unchanged. An import never changes such
 * data silently. The import either stops and asks the user to choose with a flag, or reports what it did.
 */
import { ShiplogError } from '../../base/errors.ts';

export const BINARY_CHOICES = ['skip', 'base64'] as const;
export const QUOTE_CHOICES = ['literal', 'csv'] as const;
export type QuoteStyle = (typeof QUOTE_CHOICES)[number];

/** The flags of `shiplog import` that say how to treat unsupported or ambiguous data. */
export interface ImportChoices {
  /**
   * What to do with keys that belong to an etcd lease or a Consul session:
   * - `skip`: leave them out
   * - `never`: import them without an expiry
   * - a duration: import them with that time to live
   */
  readonly leased?: string;
  /**
   * What to do with values that are not UTF-8, in place of storing their bytes:
   * - `skip`: leave them out, and also keys that are not UTF-8
   * - `base64`: store their base64 as text
   */
  readonly binary?: (typeof BINARY_CHOICES)[number];
  readonly flags?: 'drop';
  readonly quotes?: QuoteStyle;
}

/** The import can't go on until the user adds a flag. */
export class ChoiceNeededError extends ShiplogError {
  /** The command-line flag and value that the error message suggests, such as `--quotes csv`. */
  readonly suggestion: ImportChoices;

  constructor(message: string, suggestion: ImportChoices) {
    super('bad-request', message);
    this.suggestion = suggestion;
  }
}

const EXAMPLES_MAX = 5;

/** Collects what an import has changed or assumed, for a summary at its end. */
export class ImportNotices {
  /** True if the import lacks data of its source, although no flag has asked for that. */
  hasLoss = false;
  readonly #notices = new Map<string, { count: number; readonly examples: string[] }>();
  readonly #hints = new Set<string>();
  #leftOutCount = 0;

  /** The number of records that were read and not imported. */
  get leftOutCount(): number {
    return this.#leftOutCount;
  }

  /** One line for each kind of notice, with a few examples. Hints come last. */
  get lines(): readonly string[] {
    const notices = [...this.#notices].map(([notice, { count, examples }]) => {
      const rest = count > examples.length ? ` and ${count - examples.length} more` : '';
      return `${notice}: ${examples.join(', ')}${rest}`;
    });
    return [...notices, ...this.#hints];
  }

  add(notice: string, example: string, examplesMax = EXAMPLES_MAX): void {
    const entry = this.#notices.get(notice) ?? { count: 0, examples: [] };
    entry.count += 1;
    if (entry.examples.length < examplesMax) entry.examples.push(example);
    this.#notices.set(notice, entry);
  }

  /** Adds advice, which is printed only once. */
  addHint(hint: string): void {
    this.#hints.add(hint);
  }

  addLeftOut(reason: string, key: string): void {
    this.#leftOutCount += 1;
    this.add(`left out, ${reason}`, key);
  }
}

export interface ReadContext {
  readonly choices: ImportChoices;
  readonly notices: ImportNotices;
  /**
   * The value of `--skip`: the node ignores this many records at the start of the file. Unsupported data in
   * those records does not stop the import.
   */
  readonly skip: number;
}
