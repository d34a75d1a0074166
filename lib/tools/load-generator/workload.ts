/** A workload chooses the kind and the key of each request. */
import type { Random } from '../../env/random.ts';
import type { RequestKind } from './protocol.ts';

export interface Workload {
  kind(): RequestKind;
  /** Returns the index of the next request's key. */
  key(): number;
}

/** Returns a workload that reads and writes random keys. `readPercent` ranges from 0 to 100. */
export function mixedWorkload(random: Random, readPercent: number, keyCount: number): Workload {
  return {
    kind: () =>
      readPercent === 100 || (readPercent > 0 && random.uniform() * 100 < readPercent) ? 'get' : 'set',
    key: () => Math.floor(random.uniform() * keyCount),
  };
}

/** Uses the keys in order. The caller must limit the number of requests to the number of keys. */
export function eachKeyOnce(kind: RequestKind): Workload {
  let next = 0;
  return { kind: () => kind, key: () => next++ };
}
