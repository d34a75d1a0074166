/** The tokens that a group of machines accepts: either all nodes, or the witness. */
import { join } from 'node:path';
import { contentLines } from '../../base/typed-text.ts';
import type { AccessToken } from '../../protocol/access-token.ts';
import { formatToken, parseTokens } from '../../config/token-file.ts';
import type { FolderEditor } from './folder-editor.ts';
import type { Machine } from './machine.ts';
import { SHARED_FILES } from './shared-files.ts';

const FILE = SHARED_FILES.tokens;

export class TokenSet {
  readonly machines: readonly Machine[];
  /** These were the tokens when the set was opened. */
  readonly tokens: readonly AccessToken[];
  readonly #editor: FolderEditor;
  readonly #folder: string;

  private constructor(
    editor: FolderEditor,
    folder: string,
    machines: readonly Machine[],
    tokens: readonly AccessToken[],
  ) {
    this.#editor = editor;
    this.#folder = folder;
    this.machines = machines;
    this.tokens = tokens;
  }

  /**
   * @param folder holds the file of which the machines have copies.
   * @throws ShiplogError `bad-config` if one of the files is missing or invalid.
   */
  static async open(editor: FolderEditor, folder: string, machines: readonly Machine[]): Promise<TokenSet> {
    await editor.checkComplete(machines);
    for (const { name } of machines) await tokensIn(editor, name);
    return new TokenSet(editor, folder, machines, await tokensIn(editor, folder));
  }

  /** Reads a machine's copy, which may have further lines by the operator. */
  tokensOf({ name }: Machine): Promise<readonly AccessToken[]> {
    return tokensIn(this.#editor, name);
  }

  add(token: AccessToken): Promise<void> {
    return this.#edit((text) => `${text.trimEnd()}\n${formatToken(token)}\n`);
  }

  /** Replaces each token by what `change` returns, or removes it. Lines that do not change keep their comments. */
  replace(change: (token: AccessToken) => AccessToken | undefined): Promise<void> {
    const changeLine = (line: string): string => {
      if (contentLines(line).length === 0) return line;
      const token = parseTokens(FILE, line)[0]!;
      const changed = change(token);
      if (changed === undefined) return '';
      return changed === token ? line : `${formatToken(changed)}\n`;
    };
    return this.#edit((text) => text.replaceAll(/.+\r?\n?/g, changeLine));
  }

  /** Each copy keeps the operator's own lines. The original changes last, so an interrupted command can be repeated. */
  async #edit(edit: (text: string) => string): Promise<void> {
    const editor = this.#editor;
    const original = edit(await editor.read(this.#folder, FILE));
    parseTokens(editor.path(this.#folder, FILE), original);
    for (const machine of this.machines) {
      await editor.change(machine, FILE, edit(await editor.read(machine.name, FILE)));
    }
    await editor.write(join(this.#folder, FILE), original);
  }
}

async function tokensIn(editor: FolderEditor, folder: string): Promise<readonly AccessToken[]> {
  return parseTokens(editor.path(folder, FILE), await editor.read(folder, FILE));
}
