/** A shorter token is not masked, because it would match ordinary words. */
const TOKEN_LENGTH_MIN = 6;

/**
 * Removes credentials from text that goes into an error message: the user and password of a URL, the value of
 * an Authorization header, and `token` itself. Runtimes and proxies quote all three in their own errors.
 */
export function withoutSecrets(text: string, token?: string): string {
  const isSearchable = token !== undefined && token.length >= TOKEN_LENGTH_MIN;
  return (isSearchable ? text.replaceAll(token, '***') : text)
    .replaceAll(/(:\/\/)[^\s/]*@/g, '$1***@')
    .replaceAll(/\b(Bearer )[\w.~+/=-]+/g, '$1***');
}

/**
 * Masks the parts of a URL that may hold a secret: the text between the scheme and the last @, the query and
 * the fragment. The URL may be malformed.
 */
export function shownUrl(text: string): string {
  return text.replace(/^(\w+:\/\/)?[^]*@/, '$1***@').replace(/[?#][^]*/, '?***');
}
