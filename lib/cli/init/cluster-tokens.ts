/**
 * Adds, changes, rotates and revokes the tokens in a cluster's folder.
 *
 * The user calls a token by its label: its name, else its scope, or `witness` for the one with which the nodes sign in
 * there. A rotation has two rounds, so that every sender always has a token that every machine accepts. Between them,
 * the file `retiring` lists the old secrets.
 */
import { join } from 'node:path';
import { ShiplogError } from '../../base/errors.ts';
import { type AccessToken, type Scope, isScope, labelOf } from '../../protocol/access-token.ts';
import { formatToken, newToken } from '../../config/token-file.ts';
import { type TokenTerms, formatTerms, likelyMistakesIn, parseTerms } from '../../config/token-terms.ts';
import type { CommandContext } from '../command-context.ts';
import { type ClusterDescription, readDescription } from '../../tools/installer/cluster-description.ts';
import { FolderEditor, type FolderPlace } from '../../tools/installer/folder-editor.ts';
import { WITNESS_NAME } from '../../tools/installer/machine.ts';
import { initCommand, suggestInstalling } from './next-commands.ts';
import { RetirementCheck, type WhenInUse } from '../../tools/installer/retirement-check.ts';
import { SHARED_FILES } from '../../tools/installer/shared-files.ts';
import { TokenSet } from '../../tools/installer/token-set.ts';

export type TokenRights = Omit<TokenTerms, 'name'> & { readonly scope?: Scope };

interface Rotation {
  readonly set: TokenSet;
  readonly old: readonly AccessToken[];
  /** The token's users take it from this file. Nodes need none for the replication token. */
  readonly file: string | undefined;
}

const RETIRING_FILE = 'shared/retiring';
const UNNAMED_FILES: Readonly<Record<Scope, string | undefined>> = {
  admin: 'admin.token',
  replication: undefined,
  'client-write': 'client/write.token',
  'client-read': 'client/read.token',
  monitor: 'monitor.token',
};

export class ClusterTokens {
  readonly #context: CommandContext;
  readonly #editor: FolderEditor;
  readonly #cluster: ClusterDescription;
  readonly #nodes: TokenSet;

  private constructor(
    context: CommandContext,
    editor: FolderEditor,
    cluster: ClusterDescription,
    nodes: TokenSet,
  ) {
    this.#context = context;
    this.#editor = editor;
    this.#cluster = cluster;
    this.#nodes = nodes;
  }

  static async open(context: CommandContext, place: FolderPlace): Promise<ClusterTokens> {
    const { environment } = context;
    const cluster = await readDescription(environment.disk, place.directory);
    const editor = new FolderEditor(environment, place);
    return new ClusterTokens(context, editor, cluster, await TokenSet.open(editor, 'shared', cluster.nodes));
  }

  async add(name: string, { scope = 'client-write', ...terms }: TokenRights): Promise<void> {
    const { terminal, environment } = this.#context;
    // Names that differ only in case would share a file on some systems.
    const isTaken = this.#nodes.tokens.some((token) => token.name?.toLowerCase() === name.toLowerCase());
    if (isTaken || isBuiltIn(name)) {
      throw new ShiplogError(
        'bad-flag',
        `the name ${name} is taken: choose another, or use \`init change-token\` or \`init rotate-token\``,
      );
    }
    const token = checked(newToken(scope, environment.random, { name, ...terms }));
    this.#warnOfMistakes(terms);
    await this.#editor.write(namedFile(name), `${token.secret}\n`);
    await this.#nodes.add(token);
    terminal.success(`wrote ${this.#editor.path(namedFile(name))}, which works once the nodes are installed`);
    this.#suggestInstalling([this.#nodes]);
  }

  /** Changes what a token allows. Its secret stays, and so do the rights that are not given. */
  async change(name: string, rights: TokenRights): Promise<void> {
    this.#checkNamed(name);
    if (Object.keys(rights).length === 0) {
      throw new ShiplogError('bad-flag', 'change-token needs --scope, --prefix or --quota');
    }
    await this.#nodes.replace((token) => (token.name === name ? checked({ ...token, ...rights }) : token));
    this.#warnOfMistakes(rights);
    this.#context.terminal.success(`${name} has its new rights once the nodes are installed`);
    this.#suggestInstalling([this.#nodes]);
  }

  async revoke(names: readonly string[]): Promise<void> {
    for (const name of names) this.#checkNamed(name);
    await this.#nodes.replace((token) => (names.includes(labelOf(token)) ? undefined : token));
    for (const name of names) await this.#editor.remove(namedFile(name));
    this.#context.terminal.success(`the nodes refuse ${names.join(', ')} once they are installed`);
    this.#suggestInstalling([this.#nodes]);
  }

  async rotate(labels: readonly string[]): Promise<void> {
    const { terminal } = this.#context;
    const rotations = await Promise.all([...new Set(labels)].map((label) => this.#planRotation(label)));
    for (const rotation of rotations) await this.#addSuccessor(rotation);

    terminal.success(`made new tokens for ${labels.join(', ')}; the old ones stay valid for now`);
    const atWitness = rotations.map(({ set }) => set).filter((set) => set !== this.#nodes);
    if (atWitness.length > 0) terminal.note('Install the witness first: a node sends the new token at once.');
    this.#suggestInstalling([...atWitness, this.#nodes]);
    const files = rotations.flatMap(({ set, file }) =>
      set === this.#nodes && file !== undefined ? [this.#editor.path(file)] : [],
    );
    if (files.length > 0) terminal.note(`\nOnly then, hand out ${files.join(', ')}.`);
    terminal.note(`Last, end the old tokens: ${initCommand(this.#editor.path(), 'retire-tokens')}`);
  }

  /** Ends all rotations. */
  async retire(whenInUse: WhenInUse): Promise<void> {
    const secrets = await this.#retiringSecrets();
    const isOld = ({ secret }: AccessToken): boolean => secrets.includes(secret);
    const witness = await this.#openWitness();
    const sets = [...(witness === undefined ? [] : [witness]), this.#nodes].filter(({ tokens }) =>
      tokens.some(isOld),
    );
    if (sets.length === 0) {
      throw new ShiplogError('bad-flag', 'no token waits to be retired: begin with `init rotate-token`');
    }

    this.#context.useTls({ ...this.#context.tls(), serverCas: await this.#editor.read('ca.pem') });
    const isUnused = await new RetirementCheck(this.#context, this.#cluster, secrets).run(sets, whenInUse);
    for (const set of sets) await set.replace((token) => (isOld(token) ? undefined : token));
    await this.#editor.remove(RETIRING_FILE);
    const { terminal } = this.#context;
    const outcome = 'the machines refuse the old tokens once they are installed';
    if (isUnused) terminal.success(outcome);
    else terminal.warn(`${outcome}: first make sure that all programs have the new ones`);
    this.#suggestInstalling(sets);
  }

  async #planRotation(label: string): Promise<Rotation> {
    const witness = label === WITNESS_NAME ? await this.#openWitness() : undefined;
    const file = witness === undefined ? fileOf(label) : join('shared', SHARED_FILES.arbiterCredentials);
    const labelled =
      witness?.tokens.filter((token) => labelOf(token) === 'client-write') ?? this.#labelled(label);
    // The operator may have added more tokens with this label by hand. They have other users, and stay.
    const handedOut = file === undefined ? '' : await this.#editor.read(file);
    const own = labelled.filter(({ secret }) => handedOut.includes(secret));
    const old = own.length > 0 ? own : labelled;
    if (new Set(old.map((token) => formatToken({ ...token, secret: '' }))).size !== 1) {
      throw new ShiplogError(
        'bad-config',
        `${label} stands for tokens with different rights: give each a name of its own`,
      );
    }
    return { set: witness ?? this.#nodes, old, file };
  }

  async #addSuccessor({ set, old, file }: Rotation): Promise<void> {
    const token = newToken(old[0]!.scope, this.#context.environment.random, old[0]);
    await set.add(token);
    const retiring = [...(await this.#retiringSecrets()), ...old.map(({ secret }) => secret)];
    await this.#editor.write(RETIRING_FILE, `${retiring.join('\n')}\n`);
    if (set !== this.#nodes) {
      for (const node of this.#cluster.nodes) {
        await this.#editor.change(node, SHARED_FILES.arbiterCredentials, `${token.secret}\n`);
      }
    }
    if (file !== undefined) await this.#editor.write(file, `${token.secret}\n`);
  }

  async #openWitness(): Promise<TokenSet | undefined> {
    const { witness } = this.#cluster;
    return witness && TokenSet.open(this.#editor, witness.name, [witness]);
  }

  async #retiringSecrets(): Promise<readonly string[]> {
    return (await this.#editor.read(RETIRING_FILE)).match(/\S+/g) ?? [];
  }

  #labelled(label: string): readonly AccessToken[] {
    const { tokens } = this.#nodes;
    const found = tokens.filter((token) => labelOf(token) === label);
    if (found.length > 0) return found;
    const known = [
      ...new Set(tokens.map(labelOf)),
      ...(this.#cluster.witness === undefined ? [] : [WITNESS_NAME]),
    ];
    // The message does not quote the label, because the user may have typed a secret in its place.
    throw new ShiplogError('bad-flag', `there is no such token, expected one of ${known.join(', ')}`);
  }

  #checkNamed(name: string): void {
    if (isBuiltIn(name)) {
      throw new ShiplogError(
        'bad-flag',
        `${name} is one of the cluster's own tokens: replace it with \`init rotate-token\``,
      );
    }
    this.#labelled(name);
  }

  #warnOfMistakes(rights: TokenRights): void {
    for (const mistake of likelyMistakesIn(formatTerms(rights))) {
      this.#context.terminal.warn(`the token's line ${mistake}`);
    }
  }

  #suggestInstalling(sets: readonly TokenSet[]): void {
    suggestInstalling(
      this.#context,
      this.#editor.path(),
      this.#cluster,
      sets.flatMap(({ machines }) => machines),
    );
  }
}

function isBuiltIn(label: string): boolean {
  return isScope(label) || label === WITNESS_NAME;
}

function fileOf(label: string): string | undefined {
  return isScope(label) ? UNNAMED_FILES[label] : namedFile(label);
}

/** No machine can have the name of this folder, because of its dot. */
function namedFile(name: string): string {
  return `tokens.d/${name}.token`;
}

/** @throws ShiplogError `bad-flag` if a node would refuse the token's line. */
function checked(token: AccessToken): AccessToken {
  parseTerms(token.scope, formatTerms(token), (fault) => {
    throw new ShiplogError('bad-flag', `the token ${fault}`);
  });
  return token;
}
