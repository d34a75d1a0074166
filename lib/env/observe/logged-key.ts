/** Keeps keys out of logs, because a key can be a secret, as a session's id is. */
import { hash } from 'node:crypto';
import { unescape } from 'node:querystring';
import { messageOf } from '../../base/errors.ts';

/** Only a key's first part counts as its folder, and only if it is short. Any later part may be the secret. */
const FOLDER = /^(?:redis\/\d{1,2}\/)?(?:[^/:]{0,15}[/:])?/;
const FOLDERS = /^(?:[^/:]{0,15}[/:])*/;
const HASH_DIGITS = 8;
const HASH = new RegExp(`^#[\\da-f]{${HASH_DIGITS}}$`);
const QUOTED = /"((?:[^"\\]|\\.)*)(?:"|$)/gs;
const IN_PATH =
  /(?<=\b(?:GET|HEAD|POST|PUT|DELETE) \S*?\/(?:get|set|del|touch|incr|history|collection)\/)\S+?(?=:?(?:\s|$))/g;

/**
 * Returns a key's folder and the start of the key's SHA-256, such as `session/#5d41402a`. A folder stays as it is, and
 * so does a result of this function.
 */
export function loggedKey(key: string): string {
  const [folder] = FOLDER.exec(key)!;
  if (folder === key || HASH.test(key.slice(folder.length))) return key;
  return `${folder}#${hash('sha256', key).slice(0, HASH_DIGITS)}`;
}

/** Applies `loggedKey` to the prefix and the bounds of a range. An operator sees a path of short folders whole. */
export function loggedRange(range: object): Record<string, string | undefined> {
  return Object.fromEntries(
    Object.entries(range).map(([name, key]: [string, string | undefined]) => [
      name,
      key === undefined || (name === 'prefix' && shortFoldersOf(key) === key) ? key : loggedKey(key),
    ]),
  );
}

/** Returns the longest prefix of a key that consists of short folders. */
export function shortFoldersOf(key: string): string {
  return FOLDERS.exec(key)![0];
}

/** Returns an error's message for the log. Messages have keys and values in double quotes, or in a request's path. */
export function loggedMessage(error: unknown): string {
  return messageOf(error)
    .replaceAll(QUOTED, (_, text: string) => `"${loggedKey(text)}"`)
    .replaceAll(IN_PATH, (path) => loggedKey(unescape(path)));
}
