/** Splits the test runner's arguments into files, folders and options. */
import { globSync, statSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';

const ROOT = join(import.meta.dirname, '../..');
/** After these options of mocha, the next argument is a value. Other options take theirs as `--name=value`. */
const TAKES_VALUE =
  /^(-[fgnOrst]|--(f?grep|ignore|exclude|node-option|reporter-options?|require|retries|slow|timeout))$/;

/** The paths are relative to the checkout. */
export interface TestArguments {
  readonly files: readonly string[];
  readonly folders: readonly string[];
  readonly options: readonly string[];
  /** The arguments that match no file or folder. */
  readonly missing: readonly string[];
}

export function parseTestArguments(given: readonly string[]): TestArguments {
  const { options = [], patterns = [] } = Object.groupBy(given, (argument, index) =>
    argument.startsWith('-') || TAKES_VALUE.test(given[index - 1] ?? '') ? 'options' : 'patterns',
  );
  const { files = [], folders = [] } = Object.groupBy(new Set(patterns.flatMap(pathsOf)), (path) =>
    statSync(join(ROOT, path)).isDirectory() ? 'folders' : 'files',
  );
  return { files, folders, options, missing: patterns.filter((pattern) => pathsOf(pattern).length === 0) };
}

function pathsOf(pattern: string): readonly string[] {
  return globSync(relative(ROOT, resolve(ROOT, pattern)) || '.', { cwd: ROOT });
}
