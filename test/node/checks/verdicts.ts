import type { Check, CheckVerdict } from '../../../lib/protocol/check-document.ts';
import type { Machine, MemoryCluster } from '../../support/memory-cluster.ts';

export function checkOf(machine: Machine, name: string): Check | undefined {
  return machine.node.report.status().checks.find((check) => check.name === name);
}

/** Waits for a verdict, and returns its cause. A fault has to show within 35 s. */
export async function untilVerdict(
  { clock }: MemoryCluster,
  machine: Machine,
  name: string,
  verdict: CheckVerdict,
): Promise<string | null> {
  await clock.untilTrue(() => checkOf(machine, name)?.verdict === verdict, 35_000);
  return checkOf(machine, name)!.cause;
}
