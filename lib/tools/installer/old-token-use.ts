/** Judges from a machine's traffic whether programs still need the tokens that are about to end. */
import { readableDuration } from '../../base/readable-units.ts';
import { printable } from '../../env/observe/printable.ts';
import { type AccessToken, labelOf } from '../../protocol/access-token.ts';
import type { TokenTraffic, TrafficDocument } from '../../protocol/traffic-document.ts';

export interface UseFinding {
  readonly kind: 'in-use' | 'unknown' | 'used-earlier';
  readonly text: string;
}

export interface MachineTokens {
  readonly name: string;
  /** These are the tokens in the machine's folder, in their order. */
  readonly tokens: readonly AccessToken[];
  readonly oldSecrets: readonly string[];
  readonly nodeNames: readonly string[];
}

const IN_USE_MS = 60_000;

export function judgeOldTokens(
  machine: MachineTokens,
  traffic: Pick<TrafficDocument, 'windowMs' | 'tokens'>,
): readonly UseFinding[] {
  const { name, tokens, oldSecrets } = machine;
  const findings: UseFinding[] = [];
  for (const token of tokens.filter(({ secret }) => oldSecrets.includes(secret))) {
    // A node shows nothing of a secret, so only the order tells the tokens with one label apart.
    const label = labelOf(token);
    const secrets = [
      ...new Set(tokens.filter((each) => labelOf(each) === label).map(({ secret }) => secret)),
    ];
    const uses = (traffic.tokens ?? []).filter((use) => use.token === label);
    if (uses.length === secrets.length) {
      const judge = token.scope === 'replication' ? judgeLogReaders : judgeLastUse;
      findings.push(...judge(machine, uses[secrets.indexOf(token.secret)]!));
    } else {
      findings.push(unknownUse(name, `it has other tokens for ${label} than its folder`));
    }
  }
  if (traffic.windowMs < IN_USE_MS && findings.every(({ kind }) => kind !== 'in-use')) {
    findings.push(unknownUse(name, 'it has run for less than a minute'));
  }
  return findings;
}

export function unknownUse(machineName: string, reason: string): UseFinding {
  return {
    kind: 'unknown',
    text: `${machineName} can't tell whether programs use the old tokens: ${reason}`,
  };
}

function judgeLastUse({ name }: MachineTokens, { token, idleMs, address }: TokenTraffic): UseFinding[] {
  if (idleMs === null) return [];
  const lastUse = printable(
    `last used ${readableDuration(idleMs)} ago, from ${address ?? 'an unknown address'}`,
  );
  return idleMs < IN_USE_MS
    ? [{ kind: 'in-use', text: `the old token of ${token} is still in use on ${name}: ${lastUse}` }]
    : [{ kind: 'used-earlier', text: `On ${name}, the old token of ${token} was ${lastUse}.` }];
}

/** The cluster's own nodes send the old replication token until it ends, and then switch by themselves. */
function judgeLogReaders(
  { name, nodeNames }: MachineTokens,
  { token, logReaders }: TokenTraffic,
): UseFinding[] {
  return logReaders
    .filter((reader) => !nodeNames.includes(reader))
    .map((reader) => ({
      kind: 'in-use',
      text: `the old token of ${token} is still in use on ${name}: ${printable(reader)} reads the log with it now`,
    }));
}
