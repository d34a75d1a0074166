/**
 * The messages of `POST /borrow`, the long poll through which a gateway borrows keys from the primary.
 * lib/write/loans/README.md has the rules. A reader ignores the fields that it does not know.
 */

/** A borrower may answer from its copies for this long after it has sent a poll whose answer grants a lease. */
export const LOAN_LEASE_MS = 600;
/** A poll has at most this many offers, and as many returns. */
export const POLL_KEYS_MAX = 256;

/** Returns about how much of the primary's memory the loan of a key takes. */
export function loanBytesOf(key: string): number {
  return 100 + key.length;
}

/** A key that the borrower has read, and would like to keep. */
export interface Offer {
  readonly key: string;
  /** The position of the key's last write, or null if the key was missing. */
  readonly position: string | null;
  /** The key's deadline in ms since 1970, or null if it has none. */
  readonly deadlineMs: number | null;
}

export interface LoanPoll {
  /** The random id of the borrower's process. */
  readonly borrowerId: string;
  /** Names the borrower in the primary's log. */
  readonly name: string;
  /** Counts the borrower's polls. Each poll confirms that the answer to the previous one is applied. */
  readonly number: number;
  /** The `basisId` of the previous answer. A poll without it starts over: the borrower has dropped all copies. */
  readonly basisId?: string | undefined;
  /** If this is false, the borrower has stopped using its copies, and gives its lease back. */
  readonly wantsLease: boolean;
  /** The keys that reads have taken from copies since the previous poll, for the primary's metrics. */
  readonly hits: number;
  /** The keys whose copies the borrower has dropped by itself. */
  readonly returns: readonly string[];
  readonly offers: readonly Offer[];
}

export interface LoanNews {
  /** Loans end when this id changes: with a new epoch, or when a correction of the clock moves the deadlines. */
  readonly basisId: string;
  /** The offered keys that the borrower may use from now on. */
  readonly lent: readonly string[];
  /** The keys that the borrower has to drop, whether they were lent or only offered. */
  readonly recalls: readonly string[];
  readonly grantsLease: boolean;
  /** The cluster's time, in ms since 1970. */
  readonly timeMs: number;
  /** The borrower's share of the primary's memory, in `loanBytesOf`. Release 0.31 sends neither this nor the next field. */
  readonly shareBytes?: number;
  /** True while the borrower gets no lease because it has delayed writes. It should give back the one that it has. */
  readonly isPenalized?: boolean;
}

/** After this answer, as after any error, all loans of the borrower are void. */
export interface LoanRefusal {
  readonly refusal: string;
}

export type LoanAnswer = LoanNews | LoanRefusal;
