/** Connects a command to a node, with the right URL and access token. */
import { ShiplogError } from '../../base/errors.ts';
import type { NodeConnection } from '../../client/admin/past-calls.ts';
import { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import { shownUrl } from '../../client/request/secrets.ts';
import { BearerTransport } from '../../env/network/bearer-transport.ts';
import type { Transport } from '../../env/network/transport.ts';
import type { CommandContext } from '../command-context.ts';
import { DEFAULT_URL, parseUrl } from '../arguments/common-options.ts';

/** Returns a client for `url` if given, else for SHIPLOG_URL, else for the primary of a local cluster. */
export function clientOf(context: CommandContext, url: string | undefined): ShiplogClient {
  return new ShiplogClient(connectionOf(context, url));
}

/** Returns what a call needs to reach the same node as `clientOf`. */
export function connectionOf(context: CommandContext, url: string | undefined): NodeConnection {
  return {
    transport: nodeTransport(context),
    clock: context.environment.clock,
    url: url ?? defaultUrl(context),
  };
}

/** Returns a transport that adds the user's access token to every request. */
export function nodeTransport({ environment, accessToken }: CommandContext): Transport {
  return new BearerTransport(environment.transport, () => {
    const token = accessToken();
    return token === undefined ? [] : [token];
  });
}

/**
 * Returns SHIPLOG_URL, or else the URL of a local cluster's primary.
 * @throws ShiplogError `bad-config` if SHIPLOG_URL is not a URL.
 */
export function defaultUrl(context: CommandContext): string {
  const named = context.variables['SHIPLOG_URL'] ?? '';
  if (named === '') {
    context.onDefaultUrl();
    return DEFAULT_URL;
  }
  try {
    return parseUrl(named);
  } catch (error) {
    throw new ShiplogError(
      'bad-config',
      `SHIPLOG_URL is ${JSON.stringify(shownUrl(named))}, expected a URL like ${DEFAULT_URL}`,
      { cause: error },
    );
  }
}
