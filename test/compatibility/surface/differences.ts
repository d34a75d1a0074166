/** A fact of this form is a demand on the caller. All other facts are offers. */
const DEMAND = /^(?<subject>.+) requires /;
const BOUND = /^(?<name>.+ requires (?<side>min|max)\w+) (?<limit>-?[\d.]+)$/;
/** A fact of this form gives the type that a field had in one run of a command. */
const SAMPLED_TYPE = / was (?:string|number|boolean|null)$/;

/** Lists the offers that are gone, and the new demands on callers of what the record has. */
export function differences(recorded: readonly string[], current: readonly string[]): string[] {
  const before = new Set(recorded);
  const now = new Set(current);
  const lost = [...before].filter((fact) => !DEMAND.test(fact) && !isOffered(fact, now));
  const demanded = [...now].filter((fact) => isNewDemand(fact, before));
  return [...withoutDetails(lost).map((fact) => `lost: ${fact}`), ...demanded.map((fact) => `new: ${fact}`)];
}

function isOffered(fact: string, now: ReadonlySet<string>): boolean {
  if (now.has(fact)) return true;
  if (!SAMPLED_TYPE.test(fact)) return false;
  // A figure is null until the node has measured it, so a null says nothing about the field's type.
  const field = fact.replace(SAMPLED_TYPE, '');
  if (fact.endsWith(' null')) return [...now].some((other) => other.startsWith(`${field} was `));
  return now.has(`${field} was null`);
}

function isNewDemand(fact: string, before: ReadonlySet<string>): boolean {
  const subject = DEMAND.exec(fact)?.groups?.['subject'];
  if (subject === undefined || !before.has(subject) || before.has(fact)) return false;
  return ![...before].some((old) => isLooserBound(fact, old));
}

function isLooserBound(fact: string, old: string): boolean {
  const bound = BOUND.exec(fact)?.groups;
  const oldBound = BOUND.exec(old)?.groups;
  if (bound === undefined || oldBound === undefined || bound['name'] !== oldBound['name']) return false;
  const growth = Number(bound['limit']) - Number(oldBound['limit']);
  return bound['side'] === 'max' ? growth > 0 : growth < 0;
}

/** A lost schema counts as one difference, however many members it had. */
function withoutDetails(facts: readonly string[]): string[] {
  return facts.filter(
    (fact) => !facts.some((other) => [' ', '.', '['].some((mark) => fact.startsWith(other + mark))),
  );
}
