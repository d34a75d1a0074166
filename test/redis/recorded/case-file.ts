/** Reads and writes the files in test/redis/cases. The README there describes their format. */
import { globSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';

const DIRECTORY = join(import.meta.dirname, '../cases');
const PATTERN_LABEL = 'not recorded';
const UNORDERED = 'in any order';

export const MODES = ['resp2', 'resp3', 'multi', 'lua'] as const;
export type Mode = (typeof MODES)[number];

export interface Case {
  readonly title: string;
  readonly steps: Step[];
}

export interface Step {
  readonly command: string;
  isUnordered: boolean;
  /** A regular expression for the whole reply, in place of recorded replies. */
  pattern?: string;
  /** A mode that is missing has the reply of `resp2`. */
  replies: Partial<Record<Mode, string>>;
}

export function caseFileNames(): string[] {
  return globSync('*.txt', { cwd: DIRECTORY }).sort();
}

export function readCases(fileName: string): Case[] {
  const cases: Case[] = [];
  for (const [index, line] of readFileSync(join(DIRECTORY, fileName), 'utf8').split('\n').entries()) {
    const steps = cases.at(-1)?.steps;
    const step = steps?.at(-1);
    const [, label, text = ''] = /^ {2}([^:]+)(?:: (.*))?$/.exec(line) ?? [];
    const mode = MODES.find((each) => each === label);
    if (line.startsWith('# ')) cases.push({ title: line.slice(2), steps: [] });
    else if (steps && /^\w/.test(line)) steps.push({ command: line, isUnordered: false, replies: {} });
    else if (step && mode) step.replies[mode] = text;
    else if (step && label === PATTERN_LABEL) step.pattern = text;
    else if (step && label === UNORDERED) step.isUnordered = true;
    else if (line !== '') {
      throw new Error(`${fileName}:${index + 1}: expected a title, command or reply: ${line}`);
    }
  }
  return cases;
}

export function writeCases(fileName: string, cases: readonly Case[]): void {
  const lines = cases.flatMap(({ title, steps }) => [`# ${title}`, ...steps.flatMap(linesOf), '']);
  writeFileSync(join(DIRECTORY, fileName), lines.join('\n'));
}

export function argvOf({ command }: Step): string[] {
  const argv = command.match(/"(?:\\.|[^"\\])*"|\S+/g)!;
  return argv.map((word) => (word.startsWith('"') ? (JSON.parse(word) as string) : word));
}

export function commandNameOf(step: Step): string {
  return argvOf(step)[0]!.toLowerCase();
}

function linesOf({ command, isUnordered, pattern, replies }: Step): string[] {
  return [
    command,
    ...(isUnordered ? [`  ${UNORDERED}`] : []),
    ...(pattern === undefined ? [] : [`  ${PATTERN_LABEL}: ${pattern}`]),
    ...Object.entries(replies).map(([mode, reply]) => `  ${mode}: ${reply}`),
  ];
}
