import { CodedError } from '../../base/coded-error.ts';
import { shownUrl } from '../request/secrets.ts';

const EXPECTED = 'expected URLs like http://127.0.0.1:4455';

/**
 * Parses the URLs that a program passes to `connect`. They often come from an environment variable or a file,
 * so a string may hold several URLs, separated by commas or line breaks, with white space around them.
 * @param allowsPassword whether a URL may hold a password. The standard `fetch` refuses such a URL.
 * @returns the URLs without a trailing slash. A URL keeps its path, which a proxy may need.
 * @throws ShiplogError `bad-config`.
 */
export function parseNodeUrls(given: readonly unknown[], allowsPassword: boolean): readonly string[] {
  const urls = given.flatMap((each) =>
    String(each)
      .trim()
      .split(/[,\n]\s*(?=https?:\/\/)/),
  );
  if (urls.length === 0) throw new CodedError('bad-config', `got no URL, ${EXPECTED}`);
  return [...new Set(urls.map((url) => parseUrl(url.trim(), allowsPassword)))];
}

function parseUrl(text: string, allowsPassword: boolean): string {
  if (!/^https?:\/\/[^\s,?#]+$/.test(text) || !URL.canParse(text)) {
    throw new CodedError('bad-config', `got ${JSON.stringify(shownUrl(text))}, ${EXPECTED}`);
  }
  const { username, password } = new URL(text);
  if (username + password !== '' && !allowsPassword) {
    throw new CodedError(
      'bad-config',
      `${shownUrl(text)} holds a user or a password: pass an access token as the option token instead`,
    );
  }
  return text.replace(/\/+$/, '');
}
