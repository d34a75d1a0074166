/** Finds the slips in `--strip-prefix` and `--add-prefix` that give keys other names than the user expects. */
import { commandLine } from '../../env/observe/command-line.ts';

const ENDS_IN_WORD = /[\p{L}\p{N}]$/u;
const GATEWAY_DATABASE = /^redis\/\d+\//;

/** Returns a warning if `stripped`, with which `prefix` begins, ends within a word or a database's prefix. */
export function doubtAboutStripping(prefix: string, stripped: string): string | undefined {
  const [database = ''] = GATEWAY_DATABASE.exec(prefix) ?? [];
  const splitsDatabase = stripped !== '' && stripped.length < database.length;
  if (!splitsDatabase && !ENDS_IN_WORD.test(stripped)) return undefined;
  const example = ENDS_IN_WORD.test(prefix) ? `${prefix}/1` : `${prefix}1`;
  const advice =
    database === ''
      ? 'end it with its separator'
      : `to keep the names, pass ${commandLine([], { 'strip-prefix': database })}`;
  return (
    `--strip-prefix removes exactly its text, so ${JSON.stringify(example)} arrives as ` +
    `${JSON.stringify(example.slice(stripped.length))}; ${advice}`
  );
}

/** Returns a warning if `added` runs into the names, or just misses a database of the gateway. */
export function doubtAboutAdding(added: string): string | undefined {
  const nearMiss = GATEWAY_DATABASE.test(added) ? null : /^\/?redis\/(\d*)/.exec(added);
  if (nearMiss === null && !ENDS_IN_WORD.test(added)) return undefined;
  const advice =
    nearMiss === null
      ? 'end it with a separator, such as a slash'
      : `for the gateway to find the keys, pass --add-prefix redis/${nearMiss[1] || 0}/`;
  return `--add-prefix adds exactly its text, so "session:1" arrives as ${JSON.stringify(`${added}session:1`)}; ${advice}`;
}
