/** Decides which redirects the client follows. A replica redirects a write, unless it forwards writes. */
import { CodedError } from '../../base/coded-error.ts';

export const REDIRECT_STATUS = 307;
export const REDIRECTS_MAX = 3;

/**
 * Returns the origin at which to repeat a redirected request, or undefined if `location` names no HTTP server.
 * @throws ShiplogError `bad-config` for a redirect from https to http that could expose an access token.
 */
export function redirectTargetOf(
  url: string,
  location: string | null | undefined,
  { maySendToken }: { readonly maySendToken: boolean },
): string | undefined {
  if (location == null || !URL.canParse(location)) return undefined;
  const { origin, protocol } = new URL(location);
  if (protocol === 'https:') return origin;
  if (protocol !== 'http:') return undefined;
  const from = new URL(url);
  if (from.protocol === 'http:' || !maySendToken) return origin;
  throw new CodedError(
    'bad-config',
    `${from.origin} redirects to ${origin}, and a request that may carry a token never goes on from https to http: ` +
      'let the primary advertise an https:// URL, or name the primary yourself',
  );
}
