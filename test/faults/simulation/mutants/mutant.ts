/**
 * A mutant: the product with one safeguard taken away. Either the world does wrong (a disk that lies), or the
 * text of modules is changed on its way into a worker (simulation-loader.ts); the product itself has no switch.
 * What has to notice is a verdict of the simulation's judges, which know nothing of any mutant.
 */
import type { SimulationMutation } from '../mutation.ts';
import type { ProfileName, SimulationPlan } from '../plan.ts';

/** Bugs that really happened in systems like this, and that a simulation of this one can show. */
export const BUGS = {
  'premature-ack': 'acknowledged before it is durable',
  'unsynced-tail-trusted': 'a tail that is only in the cache is trusted at a start',
  'unsynced-data-replicated': 'what is not durable is sent to followers',
  'torn-append': 'what is appended reaches the disk in another order, or in part',
  'unsynced-directory': 'a directory is not synced',
  'torn-tail-misjudged': 'a torn tail and damage are taken for one another',
  'unchecked-length': 'a length is believed before its checksum',
  'non-atomic-apply': 'rows and applied position are not one transaction',
  'premature-log-removal': 'the log is removed before the table is durable',
  'stale-promotion': 'a replica that lags is promoted',
  'split-brain': 'an old primary goes on writing during a failover',
  'divergent-suffix': 'a divergent suffix survives a rejoin',
  'duplicate-epoch': 'one epoch is minted twice',
  'truncation-at-watermark': 'a log is cut at a watermark',
  'empty-primary': 'an empty primary takes its replicas with it',
  'retention-race': 'retention overtakes a reader',
  'duplicate-apply': 'something is applied twice after a reconnect',
  'assumed-confirmation': 'what waits for confirmation is taken for confirmed',
  'partial-batch': 'what belongs together is carried out in part',
  'wrong-expiry': 'a key is shown after its deadline, or gone before it',
  'lost-update': 'of two changes to one value, one is lost',
  'repeated-request': 'a request that is sent again is carried out again',
  'inconsistent-listing': 'a list of keys leaves one out, or shows one twice',
  'stale-node': 'a node shows less than another one has answered',
  'inconsistent-watch': 'a watcher misses a change, or gets one twice',
  'lagging-holder': "the arbiter's record names a holder that lacks an acknowledged write",
  'illegitimate-takeover': 'a node becomes the primary though the leader record does not entitle it',
  'needless-outage': 'writes stop after a fault that the cluster can tolerate',
  'wrong-restore': 'an archive offers a moment that it does not restore as it was',
  'needed-archive-deleted': 'retention deletes what a restore needs',
  'gap-in-archive': 'an archive gets a gap without a cause',
  'cloned-primary': 'a clone, or a machine that was rolled back, acts as the primary',
  'wrong-successor': 'the role of the primary goes to a node that should not get it',
  'stale-cache': 'a cache answers with a value that has been overwritten',
} as const;

export type Bug = keyof typeof BUGS;

/** One text of one module gives way to another. */
export interface Edit {
  /** Below lib/. */
  readonly file: string;
  /** This code occurs exactly once in the file. Its layout does not matter. */
  readonly from: string;
  readonly to: string;
}

/** The record's position exposes most rollbacks and clones, and so would hide the lack of another safeguard. */
export const WITHOUT_POSITION: Edit = {
  file: 'cluster/record/leader-record.ts',
  from: 'if (position === undefined) return false;',
  to: 'if (true) return false;',
};

export interface Mutant {
  readonly name: string;
  readonly bug: Bug;
  /** What the cluster does wrong then. */
  readonly story: string;
  readonly edits?: readonly Edit[];
  readonly environment?: Omit<SimulationMutation, 'name'>;
  readonly profile?: ProfileName;
  /** What the seed's own plan would rarely bring about. */
  readonly plan?: Partial<SimulationPlan>;
  /** The safeguard is there so that the cluster goes on: one that never comes to rest is a verdict too. */
  readonly mayNeverQuiesce?: boolean;
  /** A seed that catches it: where the nightly test begins to look. */
  readonly caughtAt: number;
}
