/** The answer of `GET /queues?prefix=…`, from which the console shows whether job queues grow. */

export interface QueueLength {
  readonly key: string;
  /** This is 0 for a queue that was in use lately, and is empty or gone now. */
  readonly length: number;
}

export interface QueuesDocument {
  /** The longest lists and streams that have no deadline, longest first. */
  readonly queues: readonly QueueLength[];
  /** While this is true, a queue that no client writes may be missing. */
  readonly isSearching: boolean;
}
