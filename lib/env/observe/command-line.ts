/** Builds shell commands to suggest to the user. They are quoted, so that the user can paste them. */
import { printable } from './printable.ts';

/** The credential flags of the current command, which a suggested command has to repeat. */
export interface ClientFiles {
  readonly tokenFile?: string;
  readonly caFile?: string;
}

export type Flags = Readonly<Record<string, string | number | undefined>>;

/** Joins words and flags into a shell command. Flags whose value is undefined are left out. */
export function commandLine(words: readonly string[], flags: Flags): string {
  const all = [
    ...words,
    ...Object.entries(flags).flatMap(([name, value]) =>
      value === undefined ? [] : wordsOfFlag(name, String(value)),
    ),
  ];
  return all.map(quoted).join(' ');
}

/** Joins a command whose argument is a key. A key that looks like a flag comes last, after `--`. */
export function commandLineWithKey(words: readonly string[], key: string, flags: Flags): string {
  if (!key.startsWith('-')) return commandLine([...words, key], flags);
  return `${commandLine(words, flags)} -- ${quoted(key)}`;
}

export function flagsOf({ tokenFile, caFile }: ClientFiles): Readonly<Record<string, string | undefined>> {
  return { 'token-file': tokenFile, 'ca-file': caFile };
}

/** A command refuses a value that stands alone and looks like one of its flags. */
function wordsOfFlag(name: string, value: string): readonly string[] {
  return value.startsWith('--') ? [`--${name}=${value}`] : [`--${name}`, value];
}

function quoted(word: string): string {
  if (/^[\w./:@%+=-]+$/.test(word)) return word;
  if (printable(word) === word) return `'${word.replaceAll("'", "'\\''")}'`;
  // Only within `$'…'` does a shell turn escapes into the characters that a terminal can't show.
  return `$'${word.replaceAll(/[^ -~]|['\\]/gu, hexEscapes)}'`;
}

function hexEscapes(character: string): string {
  return Buffer.from(character).toString('hex').replaceAll(/../g, '\\x$&');
}
