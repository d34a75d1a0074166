import type { Machine } from '../../support/memory-cluster.ts';

/** Returns the content of the machine's salvage files that hold no acknowledged write. */
export function quietFilesOf({ disk }: Machine): string[] {
  return [...disk.contents('/data/node/salvage/unacknowledged').values()].map(String);
}

/** Says whether the node's only salvage file raises an alert. With more or fewer files, it counts them. */
export function verdictOf(machine: Machine): string {
  const alerting = machine.node.report.status().salvage.length;
  const quiet = quietFilesOf(machine).length;
  if (alerting + quiet !== 1) return `${alerting} with an alert, ${quiet} without`;
  return alerting === 1 ? 'alert' : 'quiet';
}
