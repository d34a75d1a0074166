/** Builds shell commands to suggest to the user. They are quoted, so that the user can paste them. */
import { type Flags, shellFlags, shellWord } from '../../base/shell-words.ts';

/** The credential flags of the current command, which a suggested command has to repeat. */
export interface ClientFiles {
  readonly tokenFile?: string;
  readonly caFile?: string;
}

/** Joins words and flags into a shell command. Flags whose value is undefined are left out. */
export function commandLine(words: readonly string[], flags: Flags): string {
  return [...words.map(shellWord), ...shellFlags(flags)].join(' ');
}

/** Joins a command whose argument is a key. A key that looks like a flag comes last, after `--`. */
export function commandLineWithKey(words: readonly string[], key: string, flags: Flags): string {
  if (!key.startsWith('-')) return commandLine([...words, key], flags);
  return `${commandLine(words, flags)} -- ${shellWord(key)}`;
}

export function flagsOf({ tokenFile, caFile }: ClientFiles): Readonly<Record<string, string | undefined>> {
  return { 'token-file': tokenFile, 'ca-file': caFile };
}
