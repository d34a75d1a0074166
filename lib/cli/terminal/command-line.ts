/** Commands that a message names, as somebody can type them. */

/** What a command was called with, and the next one needs as well. */
export interface ClientFiles {
  readonly tokenFile?: string;
  readonly caFile?: string;
}

/** `flags` by their names; those without a value are left out. */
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
