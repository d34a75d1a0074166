/** Turns the checks of all nodes into warnings, ticks and table rows. */
import { counted } from '../../base/counted.ts';
import { readableDuration } from '../../base/readable-units.ts';
import { takesWrites } from '../../client/admin/find-primary.ts';
import { describeBound, doubtAbout } from '../../protocol/eviction-bound.ts';
import type { Safeguard } from '../../protocol/safeguards.ts';
import { archiveSummary } from './archive-remarks.ts';
import { ClusterChecks, type NodeCheck, type Standing } from './cluster-checks.ts';
import { failoverReadiness } from './failover-remarks.ts';
import { remarksOnQuotas } from './quota-remarks.ts';
import type { NodeAnswer } from './status-survey.ts';
import { remarksOn } from './status-table.ts';

export const CHECKS_HEADING: readonly string[] = ['node', 'check', 'verdict', 'age'];

const SUMMARIES = { failover: failoverReadiness, archive: archiveSummary } as const;

export interface CheckRemarks {
  readonly warnings: readonly string[];
  /** Each of these lines is proven on every node that may become the primary. */
  readonly assurances: readonly string[];
  /** These lines say how full the primary's bounds for eviction are. A full one is no cause for a warning. */
  readonly bounds: readonly string[];
}

export function remarksOnChecks(
  answers: readonly NodeAnswer[],
  safeguards: readonly Safeguard[] = ['failover', 'archive'],
): CheckRemarks {
  const checks = new ClusterChecks(answers);
  const summaries = (standing: Standing): readonly string[] =>
    safeguards
      .filter((safeguard) => checks.standingOf(safeguard) === standing)
      .flatMap((safeguard) => SUMMARIES[safeguard](answers) ?? []);
  const claims = summaries('claimed').map((line) => `unproven: ${line}`);
  const hasSubject = checks.all.length > 0 || claims.length > 0;
  const allHold = `all checks hold on ${counted(checks.statuses.length, 'node')}`;
  const bounds = (checks.statuses.find(takesWrites) ?? checks.statuses[0])?.bounds ?? [];
  return {
    warnings: [
      ...remarksOnDoubts(checks.all, remarksOn(answers, false)),
      ...(hasSubject ? remarksOnMissing(checks) : []),
      ...claims,
      ...remarksOnQuotas(checks.statuses),
      ...bounds.flatMap((bound) => doubtAbout(bound) ?? []),
    ],
    assurances: [...(hasSubject && checks.verdict === 'ok' ? [allHold] : []), ...summaries('proven')],
    bounds: bounds.map(describeBound),
  };
}

export function checkRow({ nodeName, name, verdict, ageMs }: NodeCheck): readonly string[] {
  return [nodeName, name, verdict, ageMs === null ? '-' : readableDuration(ageMs)];
}

/** Nodes with the same finding share a line, and a cause that an earlier remark has given is not repeated. */
function remarksOnDoubts(checks: readonly NodeCheck[], earlier: readonly string[]): readonly string[] {
  const doubts = checks.filter(({ verdict }) => verdict !== 'ok');
  const groups = Map.groupBy(doubts, ({ name, verdict, cause }) => `${name} ${verdict} ${cause}`);
  return [...groups.values()].flatMap((group) => {
    const { name, verdict, cause, remedy } = group[0]!;
    const nodes = group.map(({ nodeName }) => nodeName).join(', ');
    const why = cause !== null && earlier.some((remark) => remark.includes(cause)) ? 'see above' : cause;
    return verdict === 'failed'
      ? [`the check ${name} fails on ${nodes}: ${why}`, `  ${remedy}`]
      : [`the check ${name} is pending on ${nodes}: ${why}`];
  });
}

function remarksOnMissing({ unheard, withoutChecks }: ClusterChecks): readonly string[] {
  return [
    ...unheard.map(
      ({ name }) => `the checks of ${name} are unknown: that node did not respond, or was not queried`,
    ),
    ...withoutChecks.map(
      ({ name }) => `the checks of ${name} are unknown: your token is limited to prefixes`,
    ),
  ];
}
