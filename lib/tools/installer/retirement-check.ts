/** Asks the machines whether old tokens can end: each must accept the new ones, and see no use of the old ones. */
import { ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import { type AccessToken, covers, labelOf } from '../../protocol/access-token.ts';
import type { InstallerContext } from './installer-context.ts';
import type { ClusterDescription } from './cluster-description.ts';
import { type Machine, urlOfMachine } from './machine.ts';
import { type UseFinding, judgeOldTokens, unknownUse } from './old-token-use.ts';
import { tokenClient } from './token-client.ts';
import type { TokenSet } from './token-set.ts';

export type WhenInUse = 'refuse' | 'warn';

export class RetirementCheck {
  readonly #context: InstallerContext;
  readonly #nodeNames: readonly string[];
  readonly #oldSecrets: readonly string[];

  constructor(context: InstallerContext, { nodes }: ClusterDescription, oldSecrets: readonly string[]) {
    this.#context = context;
    this.#nodeNames = nodes.map(({ name }) => name);
    this.#oldSecrets = oldSecrets;
  }

  /**
   * Prints what the machines know, and returns whether all of them say that the old tokens are unused.
   * @throws ShiplogError `bad-config` if a machine lacks a new token, or if `whenInUse` refuses.
   */
  async run(sets: readonly TokenSet[], whenInUse: WhenInUse): Promise<boolean> {
    const { terminal } = this.#context;
    const findings: UseFinding[] = [];
    for (const set of sets) {
      for (const machine of set.machines) {
        const silence = await this.#checkInstalled(set, machine);
        findings.push(...(silence === undefined ? await this.#askForUse(set, machine) : [silence]));
      }
    }
    for (const { kind, text } of findings) {
      if (kind === 'used-earlier') terminal.note(text);
      else terminal.warn(text);
    }
    if (sets.some((set) => this.#oldTokensOf(set).some(({ scope }) => scope === 'replication'))) {
      terminal.note(
        'The nodes switch to the new replication token by themselves. Of its other users, only connected followers are seen.',
      );
    }
    if (whenInUse === 'refuse' && findings.some(({ kind }) => kind === 'in-use')) {
      throw new ShiplogError(
        'bad-config',
        'nothing is retired: give those programs the new tokens and wait a minute, or pass --force',
      );
    }
    return findings.every(({ kind }) => kind === 'used-earlier');
  }

  /** A machine that does not answer gets only a warning, because it must not keep a leaked token valid. */
  async #checkInstalled(set: TokenSet, machine: Machine): Promise<UseFinding | undefined> {
    const labels = new Set(this.#oldTokensOf(set).map(labelOf));
    // A machine that has the token of the latest rotation has those of the earlier ones, too.
    const latest = set.tokens.findLast((token) => labels.has(labelOf(token)))!;
    try {
      await tokenClient(this.#context.environment, urlOfMachine(machine), [latest]).status();
      return undefined;
    } catch (cause) {
      if (isShiplogError(cause, 'token-required')) {
        throw new ShiplogError(
          'bad-config',
          `${machine.name} does not accept the new tokens yet: install its folder first`,
          { cause },
        );
      }
      return {
        kind: 'unknown',
        text: `${machine.name} can't be asked about its tokens: ${messageOf(cause)}`,
      };
    }
  }

  async #askForUse(set: TokenSet, machine: Machine): Promise<readonly UseFinding[]> {
    const { name } = machine;
    const oldSecrets = this.#oldSecrets;
    const tokens = await set.tokensOf(machine);
    const readers = tokens.filter(
      ({ scope, prefixes, secret }) =>
        covers(scope, 'client-read') && prefixes === undefined && !oldSecrets.includes(secret),
    );
    try {
      const traffic = await tokenClient(this.#context.environment, urlOfMachine(machine), readers).traffic();
      return judgeOldTokens({ name, tokens, oldSecrets, nodeNames: this.#nodeNames }, traffic);
    } catch (error) {
      return [unknownUse(name, messageOf(error))];
    }
  }

  #oldTokensOf({ tokens }: TokenSet): readonly AccessToken[] {
    return tokens.filter(({ secret }) => this.#oldSecrets.includes(secret));
  }
}
