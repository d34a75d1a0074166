/** Builds shell commands to suggest to the user. They are quoted, so that the user can paste them. */

/** The credential flags of the current command, which a suggested command has to repeat. */
export interface ClientFiles {
  readonly tokenFile?: string;
  readonly caFile?: string;
}

/** Joins words and flags into a shell command. Flags whose value is undefined are left out. */
export function commandLine(
  words: readonly string[],
  flags: Readonly<Record<string, string | number | undefined>>,
): string {
  const all = [
    ...words,
    ...Object.entries(flags).flatMap(([name, value]) =>
      value === undefined ? [] : [`--${name}`, String(value)],
    ),
  ];
  return all
    .map((word) => (/^[\w./:@%+=-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`))
    .join(' ');
}

export function flagsOf({ tokenFile, caFile }: ClientFiles): Readonly<Record<string, string | undefined>> {
  return { 'token-file': tokenFile, 'ca-file': caFile };
}
