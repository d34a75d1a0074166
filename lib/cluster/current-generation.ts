import type { Engine } from '../storage/engine.ts';
import type { Downstream } from './replication/downstream.ts';

/**
 * Gives the cluster code access to the generation (one table and its log) that the node has open. No
 * generation is open before recovery, while the node downloads a snapshot, and after a stop.
 */
export interface CurrentGeneration {
  readonly engine: Engine | undefined;
  /** Serves the followers. It is undefined as soon as the generation begins to close. */
  readonly downstream: Downstream | undefined;
  /** Opens the generation that the file CURRENT names. No other generation may be open. */
  open(): Promise<void>;
  /** Disconnects the followers, finishes the accepted writes and closes the files, if any are open. */
  close(reason: string): Promise<void>;
  /** Resolves when no accepted write is still on its way to the log, so that the end of the log is known. */
  untilIdle(): Promise<void>;
  /** Disconnects all followers, and refuses new ones until `admitFollowers` is called. */
  dropFollowers(reason: string): void;
  admitFollowers(): void;
  /**
   * Answers all writes that are still waiting for confirmations from replicas. A write succeeds if `heldBy`
   * is enough for its ack level, and fails otherwise.
   * @param code the error code for the writes that fail.
   * @param heldBy how many other nodes are known to have these writes. Each counts as one confirmation.
   */
  releaseWaiters(code: 'outcome-unknown' | 'ack-timeout', reason: string, heldBy?: number): void;
}
