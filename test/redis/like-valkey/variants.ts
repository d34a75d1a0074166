import type { Flags } from '../../support/cluster.ts';

/** These figures show that a feature has really been at work. */
export type Figure = 'nearCacheHits' | 'pagedCollections' | 'fills';

export interface Variant {
  readonly title: string;
  readonly nodeFlags?: Flags;
  /** Returns the flags of the gateway with this index. */
  readonly gatewayFlags?: (index: number) => readonly string[];
  /** Each of these has to be above zero after the rounds. */
  readonly figures: readonly Figure[];
  /** The number of rounds in a run that has no time set. All variants together need one for each command. */
  readonly roundCount: number;
}

export const VARIANTS: readonly Variant[] = [
  { title: 'with the default settings', figures: ['nearCacheHits'], roundCount: 40 },
  {
    title: 'with a page for each member',
    gatewayFlags: () => ['--page-size', '1'],
    figures: ['nearCacheHits', 'pagedCollections'],
    roundCount: 25,
  },
  {
    title: 'under an async bound',
    nodeFlags: { evict: 'redis/0/=1GiB,async' },
    figures: ['nearCacheHits', 'fills'],
    roundCount: 25,
  },
  {
    title: 'under an async bound on all keys, with small pages and one gateway without a near cache',
    nodeFlags: { evict: 'redis/=1GiB,all,async' },
    gatewayFlags: (index) => ['--page-size', '32', ...(index === 0 ? ['--no-near-cache'] : [])],
    figures: ['nearCacheHits', 'pagedCollections', 'fills'],
    roundCount: 25,
  },
];
