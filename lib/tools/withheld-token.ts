/**
 * Says why a command must not call a member that a node has listed, or returns undefined if it may. A user who
 * has named only https:// URLs does not expect the access token to travel in clear text.
 */
export function reasonToWithholdToken(
  { accessToken }: { readonly accessToken: () => string | undefined },
  namedUrls: readonly string[],
  memberUrl: string,
): string | undefined {
  if (isSecure(memberUrl) || !namedUrls.every(isSecure) || accessToken() === undefined) return undefined;
  return (
    'not asked, because a token never goes on from https to http: ' +
    'let that node advertise an https:// URL, or name its URL yourself'
  );
}

function isSecure(url: string): boolean {
  return URL.parse(url)?.protocol === 'https:';
}
