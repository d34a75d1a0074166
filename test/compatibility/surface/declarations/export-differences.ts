/** Finds the exports of one bundle of declarations that another no longer offers compatibly. */
import { type Checker, type Project, type Symbol as Export, SymbolFlags } from 'typescript/unstable/sync';
import { type Difference, TypeComparison, fewest, named } from './type-comparison.ts';
import { isNominal } from './type-facts.ts';

/** Returns a line for each difference, such as `Client.get: it is gone`. */
export function exportDifferences(project: Project, files: { old: string; today: string }): string[] {
  const comparison = new TypeComparison(project.checker);
  const todays = exportsOf(project, files.today);
  const differences = [...exportsOf(project, files.old)].flatMap(([name, old]) =>
    named(name, compareExport(project.checker, comparison, old, todays.get(name))),
  );
  return [...new Set(differences.map(({ name, problem }) => `${name}: ${problem}`))].sort();
}

interface Exported {
  readonly symbol: Export;
  /** This is false for a type, and for a class that is exported with `export type`. */
  readonly isValue: boolean;
}

function exportsOf({ checker, program }: Project, file: string): Map<string, Exported> {
  // A name that does not resolve would become `any`, which fits everything.
  const [error] = [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)];
  if (error !== undefined) throw new Error(`${file} does not compile: ${error.text}`);

  const exports = new Map<string, Exported>();
  for (const entry of checker.getExportsOfModule(
    checker.getSymbolAtLocation(program.getSourceFile(file)!)!,
  )) {
    for (const alias of checker.getExportsOfModule(entry)) {
      const statement = alias.declarations[0]!.resolve()!.parent.parent;
      const isValue = !statement.getText().startsWith('export type');
      exports.set(`${entry.name}.${alias.name}`, { symbol: checker.getAliasedSymbol(alias), isValue });
    }
  }
  return exports;
}

function compareExport(
  checker: Checker,
  comparison: TypeComparison,
  old: Exported,
  today: Exported | undefined,
): Difference[] {
  if (today === undefined) return [{ problem: 'it is gone' }];
  const differences: Difference[] = [];
  if (old.isValue) {
    if (!today.isValue) return [{ problem: 'it is no longer a value' }];
    const [was, is] = checker.getTypeOfSymbol([old.symbol, today.symbol]);
    differences.push(...comparison.compare(was!, is!, 'output'));
  }
  if (isType(old)) {
    if (!isType(today)) return [{ problem: 'it is no longer a type' }];
    const was = checker.getDeclaredTypeOfSymbol(old.symbol);
    const is = checker.getDeclaredTypeOfSymbol(today.symbol);
    // A type that a program can build may fit in either direction. The calls that use it check theirs.
    const asOutput = comparison.compare(was, is, 'output');
    const isSettled = asOutput.length === 0 || isNominal(checker, was);
    differences.push(...(isSettled ? asOutput : fewest([asOutput, comparison.compare(was, is, 'input')])));
  }
  return differences;
}

function isType({ symbol }: Exported): boolean {
  return (symbol.flags & SymbolFlags.Type) !== 0;
}
