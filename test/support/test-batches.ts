/** Divides test files into batches, one for each mocha process, and orders them so that no core idles. */

/** These files mostly wait: for timeouts, for health checks, or for threads of low priority. */
const MOSTLY_IDLE =
  /\/(sqlite-store|snapshot-service|(suites|haproxy|installed-chart|slow-followers)\.long)\.test\./;
/** These files take a minute or more. They start first, in this order, so that the run does not end with one. */
const LONGEST = [
  'test/docs/docs.test.ts',
  'test/package/installed-package.long.test.ts',
  'test/torture/rows.long.test.ts',
  'test/simulation/mutants/mutants.long.test.ts',
  'test/client/console/console.long.test.ts',
  'test/cluster/failover/any-step.long.test.ts',
  'test/bench/rows/rows.long.test.ts',
  'test/simulation/campaign.long.test.ts',
  'test/torture/instrument.long.test.ts',
  'test/http/fast/differential.long.test.ts',
];
/** Files of one batch share the time that a process takes to load and to compile `lib/`. */
const FILES_PER_BATCH = 32;

export type Batch = readonly string[];

export interface Batches {
  /** These batches run one after another, beside the busy ones. */
  readonly idle: readonly Batch[];
  readonly busy: readonly Batch[];
}

/** In the long suite, each file is a batch of its own. */
export function batchesOf(files: readonly string[], { isLong }: { readonly isLong: boolean }): Batches {
  const idle = files.filter((file) => MOSTLY_IDLE.test(file));
  const longest = LONGEST.filter((file) => files.includes(file));
  const others = files.filter((file) => !idle.includes(file) && !longest.includes(file));
  // Integration tests spend their time in other processes. As small batches, they fill the end of the run.
  const single = others.filter((file) => isLong || file.startsWith('test/integration/'));
  const shared = others.filter((file) => !single.includes(file));
  return {
    idle: inBatchesOf(1, idle),
    busy: [...inBatchesOf(1, longest), ...inBatchesOf(FILES_PER_BATCH, shared), ...inBatchesOf(1, single)],
  };
}

function inBatchesOf(size: number, files: readonly string[]): readonly Batch[] {
  return Array.from({ length: Math.ceil(files.length / size) }, (_, index) =>
    files.slice(index * size, (index + 1) * size),
  );
}
