/** Joins the declarations that a package's entries reach into one file, and leaves out all others. */
import * as ast from 'typescript/unstable/ast';
import { type Project, type Symbol as CompilerSymbol, SymbolFlags } from 'typescript/unstable/sync';

interface Export {
  readonly name: string;
  readonly symbol: CompilerSymbol;
  readonly isValue: boolean;
}

export class DeclarationBundle {
  readonly #project: Project;
  readonly #directory: string;
  readonly #names = new Map<CompilerSymbol, string>();
  readonly #declarations = new Map<string, string>();
  readonly #typeOnlyExports: ReadonlySet<CompilerSymbol>;
  readonly #entries: readonly string[];

  /**
   * @param directory holds the package's own declaration files. The bundle imports all others.
   * @param entries each become a namespace with the exports of their file.
   */
  constructor(project: Project, directory: string, entries: readonly { name: string; file: string }[]) {
    this.#project = project;
    this.#directory = directory;
    const exports = entries.map(({ file }) => this.#exportsOf(file));
    const bySymbol = Map.groupBy(exports.flat(), ({ symbol }) => symbol);
    this.#typeOnlyExports = new Set(
      [...bySymbol.keys()].filter((symbol) => !bySymbol.get(symbol)!.some(({ isValue }) => isValue)),
    );
    this.#entries = entries.map(({ name }, at) => this.#namespace(name, exports[at]!));
  }

  toString(): string {
    const declarations = [...this.#declarations.keys()].sort().map((name) => this.#declarations.get(name));
    return [...this.#entries, ...declarations, 'export {};\n'].join('\n');
  }

  #exportsOf(file: string): Export[] {
    const { checker, program } = this.#project;
    const module = checker.getSymbolAtLocation(program.getSourceFile(file)!)!;
    const moduleObject = checker.getTypeOfSymbol(module)!;
    return checker.getExportsOfModule(module).map((symbol) => ({
      name: symbol.name,
      symbol: this.#resolve(symbol),
      isValue: checker.getPropertyOfType(moduleObject, symbol.name) !== undefined,
    }));
  }

  #namespace(entry: string, exports: readonly Export[]): string {
    const lines = exports.map(({ name, symbol, isValue }) => {
      const local = this.#include(symbol);
      return `    ${isValue ? 'export' : 'export type'} { ${local === name ? name : `${local} as ${name}`} };\n`;
    });
    return `export declare namespace ${entry} {\n${lines.sort().join('')}}`;
  }

  /** Follows an import to its declaration, unless that is in another package. */
  #resolve(reference: CompilerSymbol): CompilerSymbol {
    const target = isImport(reference) ? this.#project.checker.getAliasedSymbol(reference) : reference;
    return this.#isOwn(target) ? target : reference;
  }

  /** Adds a top-level symbol of the package with all that it refers to, and returns its name in the bundle. */
  #include(reference: CompilerSymbol): string | undefined {
    const symbol = this.#resolve(reference);
    if (this.#names.has(symbol) || !this.#isOwn(symbol)) return this.#names.get(symbol);

    const nodes = symbol.declarations.map((handle) => handle.resolve()!);
    if (!isImport(symbol) && !nodes.some(isTopLevel)) return undefined;
    const name = this.#reserveName(symbol);
    this.#declarations.set(name, nodes.map((node) => this.#statement(node, symbol, name)).join('\n'));
    return name;
  }

  #isOwn({ declarations }: CompilerSymbol): boolean {
    return declarations.some(({ path }) => path.startsWith(this.#directory));
  }

  /** Picks a name that hides neither a global nor a symbol from another file. */
  #reserveName(symbol: CompilerSymbol): string {
    const isTaken = (name: string) =>
      name === 'default' ||
      this.#declarations.has(name) ||
      this.#project.checker.resolveName(name, SymbolFlags.Type | SymbolFlags.Value) !== undefined;
    let name = symbol.name;
    for (let count = 2; isTaken(name); count++) name = `${symbol.name}$${count}`;
    this.#names.set(symbol, name);
    this.#declarations.set(name, '');
    return name;
  }

  #statement(node: ast.Node, symbol: CompilerSymbol, name: string): string {
    if (ast.isImportSpecifier(node)) {
      return `import type { ${(node.propertyName ?? node.name).text} as ${name} } from ${importedFrom(node)};`;
    }
    if (ast.isImportClause(node)) return `import ${name} from ${importedFrom(node)};`;
    if (ast.isNamespaceImport(node)) return `import * as ${name} from ${importedFrom(node)};`;
    if (ast.isVariableDeclaration(node)) return `declare const ${this.#text(node)};`;
    // No program can construct a class that is only exported as a type. `Replica` would bring the whole server.
    const hidden =
      ast.isClassDeclaration(node) && this.#typeOnlyExports.has(symbol)
        ? [...node.members].find(ast.isConstructorDeclaration)
        : undefined;
    const text = hidden
      ? this.#text(node, node.getStart(), hidden.pos) + this.#text(node, hidden.end)
      : this.#text(node);
    return text.replace(/^(export )?(default )?(declare )?/, 'declare ');
  }

  /** Returns the text of a node, with the names that the bundle gives to the symbols in it. */
  #text(node: ast.Node, start = node.getStart(), end = node.end): string {
    const { text } = node.getSourceFile();
    const identifiers = identifiersIn(node).filter((name) => name.end > start && name.end <= end);
    const symbols = this.#project.checker.getSymbolAtLocation(identifiers);
    let result = '';
    let offset = start;
    for (const [index, identifier] of identifiers.entries()) {
      const name = symbols[index] && this.#include(symbols[index]);
      if (name === undefined) continue;
      result += text.slice(offset, identifier.getStart()).replace(/import\([^)]+\)\.$/, '') + name;
      offset = identifier.end;
    }
    return result + text.slice(offset, end);
  }
}

function isImport({ flags }: CompilerSymbol): boolean {
  return (flags & SymbolFlags.Alias) !== 0;
}

function isTopLevel(node: ast.Node): boolean {
  return ast.isVariableDeclaration(node) || ast.isSourceFile(node.parent);
}

function importedFrom(node: ast.Node): string {
  return ast.isImportDeclaration(node) ? node.moduleSpecifier.getText() : importedFrom(node.parent);
}

function identifiersIn(node: ast.Node): ast.Node[] {
  const found: ast.Node[] = ast.isIdentifier(node) ? [node] : [];
  node.forEachChild((child) => void found.push(...identifiersIn(child)));
  return found;
}
