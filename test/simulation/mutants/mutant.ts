/**
 * A mutant: the product with one safeguard taken away. Either the world does wrong (a disk that lies), or the
 * text of modules is changed on its way into a worker (simulation-loader.ts); the product itself has no switch.
 * What has to notice is a verdict of the simulation's judges, which know nothing of any mutant.
 */
import type { SimulationMutation } from '../mutation.ts';
import type { ProfileName, SimulationPlan } from '../plan.ts';

/** Bugs that really happened in systems like this, and that a simulation of this one can show. */
export const BUGS = {
  B1: 'acknowledged before it is durable',
  B3: 'a tail that is only in the cache is trusted at a start',
  B4: 'what is not durable is sent to followers',
  B5: 'what is appended reaches the disk in another order, or in part',
  B6: 'a directory is not synced',
  B7: 'a torn tail and damage are taken for one another',
  B8: 'a length is believed before its checksum',
  B9: 'rows and applied position are not one transaction',
  B10: 'the log is removed before the table is durable',
  B12: 'a replica that lags is promoted',
  B13: 'an old primary goes on writing during a failover',
  B14: 'a divergent suffix survives a rejoin',
  B15: 'one epoch is minted twice',
  B16: 'a log is cut at a watermark',
  B17: 'an empty primary takes its replicas with it',
  B20: 'retention overtakes a reader',
  B21: 'something is applied twice after a reconnect',
  B26: 'what waits for confirmation is taken for confirmed',
  B29: 'what belongs together is carried out in part',
  B30: 'a key is shown after its deadline, or gone before it',
  B31: 'of two changes to one value, one is lost',
  B32: 'a request that is sent again is carried out again',
  B33: 'a list of keys leaves one out, or shows one twice',
  B34: 'a node shows less than another one has answered',
  B35: 'a watcher misses a change, or gets one twice',
  B36: "the arbiter's record names a holder that lacks an acknowledged write",
  B37: 'a node becomes the primary though the record does not entitle it',
  B38: 'writes stop after a fault that the cluster can tolerate',
  B39: 'an archive offers a moment that it does not restore as it was',
  B40: 'retention deletes what a restore needs',
  B41: 'an archive gets a gap without a cause',
  B42: 'a clone, or a machine that was rolled back, acts as the primary',
  B43: 'the role of the primary goes to a node that should not get it',
  B44: 'a cache answers with a value that has been overwritten',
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
  readonly mayNeverRest?: boolean;
  /** A seed that catches it: where the nightly test begins to look. */
  readonly caughtAt: number;
}
