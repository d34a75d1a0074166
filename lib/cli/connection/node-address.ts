/**
 * Completes an address that lacks its scheme, such as `db2` or `db2:4455`. The user's configuration says what is
 * missing, so an access token that is meant for TLS never travels in plain text.
 */
import { DEFAULT_URL, hasScheme, parseUrl, urlsIn } from '../arguments/common-options.ts';
import type { CommandContext, GivenCredentials } from '../command-context.ts';

export interface AddressDefaults extends GivenCredentials {
  /** The nodes that SHIPLOG_URL lists. */
  readonly urls: readonly string[];
}

/** Skips invalid entries of SHIPLOG_URL. `defaultUrl` reports them to the commands that depend on them. */
export function addressDefaultsOf({ variables, givenCredentials }: CommandContext): AddressDefaults {
  const credentials = givenCredentials();
  const urls = urlsIn(variables['SHIPLOG_URL'] ?? '').flatMap((address) => {
    try {
      return [completeAddress(address, { ...credentials, urls: [] })];
    } catch {
      return [];
    }
  });
  return { ...credentials, urls };
}

/** Returns the URL for a valid address, which may lack its scheme and its port. */
export function completeAddress(address: string, defaults: AddressDefaults): string {
  if (hasScheme(address)) return parseUrl(address);
  const listed = listedUrlOf(address, defaults);
  if (listed !== undefined) return listed;
  const { urls, hasCa, hasToken } = defaults;
  const model = urls.find((url) => url.startsWith('https:')) ?? urls[0];
  const usesTls = model === undefined ? hasCa : model.startsWith('https:');
  // Without a token there is no secret to protect, so scripts may go on naming a plain node in this way.
  const scheme = usesTls && hasToken ? 'https:' : 'http:';
  if (hasPort(address)) return parseUrl(`${scheme}//${address}`);
  if (model === undefined && scheme === 'http:') return parseUrl(address);
  const url = new URL(model ?? DEFAULT_URL.replace('http:', scheme));
  url.hostname = new URL(parseUrl(address)).hostname;
  return url.origin;
}

/** Returns the first URL of SHIPLOG_URL that has the host of a bare address, and its port if it has one. */
export function listedUrlOf(address: string, { urls }: AddressDefaults): string | undefined {
  return urls.find((url) => {
    const { protocol, hostname } = new URL(url);
    const typed = new URL(`${protocol}//${address}`);
    return hasPort(address) ? typed.origin === url : typed.hostname === hostname;
  });
}

export function hasPort(address: string): boolean {
  return /:\d+\/?$/.test(address);
}
