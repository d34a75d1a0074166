import type { Flags } from '../../support/cluster.ts';
import { NODE_FLAGS } from '../write-paths.ts';

/** These figures show that a feature has really been at work. */
export type Figure =
  | 'nearCacheHits'
  | 'pagedCollections'
  | 'fills'
  | 'largeScripts'
  | 'primaryTransactions'
  | 'closedDeclines'
  | 'proxyRefusals';

export interface Variant {
  readonly title: string;
  readonly nodeFlags?: Flags;
  /** Returns the flags of the gateway with this index. */
  readonly gatewayFlags?: (index: number) => readonly string[];
  /** The gateway with this index reaches the nodes through proxies that answer `POST /redis` with 404. */
  readonly refusedGateway?: number;
  /** Each of these has to be above zero after the rounds. */
  readonly figures: readonly Figure[];
  /** Each of these has to stay zero. */
  readonly absentFigures: readonly Figure[];
  /** The number of rounds in a run that has no time set. All variants together need one for every two commands. */
  readonly roundCount: number;
}

const ALL_ASYNC = { evict: 'redis/=1GiB,all,async' };

export const VARIANTS: readonly Variant[] = [
  {
    title: 'with the default settings',
    figures: ['nearCacheHits', 'primaryTransactions'],
    absentFigures: ['closedDeclines'],
    roundCount: 32,
  },
  {
    title: 'with a page for each member',
    gatewayFlags: () => ['--page-size', '1'],
    figures: ['nearCacheHits', 'pagedCollections', 'primaryTransactions'],
    absentFigures: ['closedDeclines'],
    roundCount: 15,
  },
  {
    title: 'under an async bound',
    nodeFlags: { evict: 'redis/0/=1GiB,async' },
    figures: ['nearCacheHits', 'fills', 'primaryTransactions'],
    absentFigures: ['closedDeclines'],
    roundCount: 15,
  },
  {
    title: 'with optimistic runs and small pages',
    nodeFlags: NODE_FLAGS.optimistic,
    gatewayFlags: () => ['--page-size', '64'],
    figures: ['nearCacheHits', 'pagedCollections', 'closedDeclines'],
    absentFigures: ['primaryTransactions'],
    roundCount: 20,
  },
  {
    title: 'with optimistic runs under an async bound on all keys, and a page for each member',
    nodeFlags: { ...NODE_FLAGS.optimistic, ...ALL_ASYNC },
    gatewayFlags: () => ['--page-size', '1'],
    figures: ['nearCacheHits', 'pagedCollections', 'fills', 'closedDeclines'],
    absentFigures: ['primaryTransactions'],
    roundCount: 15,
  },
  {
    title:
      'on both paths under an async bound on all keys, with small pages and one gateway without a near cache',
    nodeFlags: ALL_ASYNC,
    gatewayFlags: (index) => ['--page-size', '32', ...(index === 0 ? ['--no-near-cache'] : [])],
    refusedGateway: 2,
    figures: ['nearCacheHits', 'pagedCollections', 'fills', 'primaryTransactions', 'proxyRefusals'],
    absentFigures: ['closedDeclines'],
    roundCount: 25,
  },
  {
    title: 'with a tiny batch limit, so that scripts are staged like large ones',
    gatewayFlags: (index) => ['--page-size', '64', '--script-batch-keys', String(index % 2)],
    figures: ['nearCacheHits', 'pagedCollections', 'largeScripts'],
    absentFigures: ['closedDeclines'],
    roundCount: 20,
  },
  {
    title: 'with optimistic runs, small pages and caches of a few pages',
    nodeFlags: NODE_FLAGS.optimistic,
    gatewayFlags: () => ['--page-size', '32', '--page-cache-size', '2000'],
    figures: ['nearCacheHits', 'pagedCollections', 'closedDeclines'],
    absentFigures: ['primaryTransactions'],
    roundCount: 15,
  },
];

/**
 * Only the primary's wait queues keep the order of blocked clients, so these variants have no optimistic
 * runs.
 */
export const BLOCKED_VARIANTS: readonly Variant[] = [
  { title: 'with the default settings', figures: [], absentFigures: [], roundCount: 10 },
  {
    title: 'with a page for each member',
    gatewayFlags: () => ['--page-size', '1'],
    figures: [],
    absentFigures: [],
    roundCount: 4,
  },
];
