/** A shorter token is not searched for, because it would match ordinary words. */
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

/** Returns a possibly malformed URL without the parts that may hold a secret: all before an @, and the query. */
export function shownUrl(text: string): string {
  return text.replace(/^(\w+:\/\/)?[^]*@/, '$1***@').replace(/[?#][^]*/, '?***');
}
