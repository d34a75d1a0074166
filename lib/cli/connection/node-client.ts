/** Connects a command to a node: which URL it uses, and which access token it sends. */
import { ShiplogError } from '../../base/errors.ts';
import { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import { BearerTransport } from '../../env/network/bearer-transport.ts';
import type { Transport } from '../../env/network/transport.ts';
import type { CommandContext } from '../command-context.ts';
import { DEFAULT_URL, parseUrl } from '../arguments/common-options.ts';

/**
 * The node that a client command talks to: `--url`, else SHIPLOG_URL, else the primary of a local cluster.
 */
export function clientOf(context: CommandContext, url: string | undefined): ShiplogClient {
  return new ShiplogClient({
    transport: nodeTransport(context),
    clock: context.environment.clock,
    url: url ?? defaultUrl(context),
  });
}

/** For all that a command asks of nodes. */
export function nodeTransport({ environment, accessToken }: CommandContext): Transport {
  return new BearerTransport(environment.transport, () => {
    const token = accessToken();
    return token === undefined ? [] : [token];
  });
}

/** @throws ShiplogError `bad-config` where SHIPLOG_URL is no URL. */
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
      `SHIPLOG_URL is ${JSON.stringify(named)}, expected a URL like ${DEFAULT_URL}`,
      { cause: error },
    );
  }
}
