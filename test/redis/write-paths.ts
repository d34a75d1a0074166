/** A transaction that may write is evaluated either by the primary, or by its gateway in an optimistic run. */
import type { Flags } from '../support/cluster.ts';

export type WritePath = 'primary' | 'optimistic';

/** A node with these flags makes its gateways take the path. */
export const NODE_FLAGS: Readonly<Record<WritePath, Flags>> = {
  primary: {},
  optimistic: { 'run-redis-commands': 'false' },
};

/** Defines a suite once for each path. `npm test` takes only the default path, and CI takes both. */
export function describeOnBothPaths(title: string, define: (path: WritePath) => void): void {
  describe(`${title}, with commands on the primary`, () => define('primary'));
  describe(`${title}, with optimistic runs (slow)`, () => define('optimistic'));
}
