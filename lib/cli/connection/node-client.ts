/** Connects a command to a node, with the right URL and access token. */
import { ShiplogError } from '../../base/errors.ts';
import type { NodeConnection } from '../../client/admin/past-calls.ts';
import { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import { shownUrl } from '../../client/request/secrets.ts';
import { BearerTransport } from '../../env/network/bearer-transport.ts';
import type { Transport } from '../../env/network/transport.ts';
import { READ_HEADER } from '../../protocol/read-level.ts';
import type { CommandContext } from '../command-context.ts';
import { DEFAULT_URL, parseUrlList, urlsIn } from '../arguments/common-options.ts';
import { type LagFlags, readLevelOf } from './lag-check.ts';
import { addressDefaultsOf } from './node-address.ts';
import { NodeListTransport } from './node-list-transport.ts';
import { NodeSearch } from './node-search.ts';

/**
 * Returns a client for `url` if given, else for SHIPLOG_URL, else for the primary of a local cluster.
 * With a list of URLs, the client uses a node that is up.
 */
export function clientOf(context: CommandContext, url: string | undefined, flags?: LagFlags): ShiplogClient {
  return new ShiplogClient(connectionOf(context, url, flags));
}

/** Returns what a call needs to reach the same node as `clientOf`. */
export function connectionOf(
  context: CommandContext,
  url: string | undefined,
  flags?: LagFlags,
): NodeConnection {
  const list = url ?? defaultUrl(context);
  const urls = urlsIn(list);
  const { clock } = context.environment;
  const direct = nodeTransport(context, flags);
  const transport = urls.length === 1 ? direct : new NodeListTransport({ transport: direct, clock, urls });
  return { transport, clock, url: list };
}

/**
 * Returns the URL of the node to ask first: the only one, or else one that is up.
 * @throws TransportError if none of several nodes responds.
 */
export async function firstToAsk(context: CommandContext, urls: readonly string[]): Promise<string> {
  if (urls.length === 1) return urls[0]!;
  return new NodeSearch({
    transport: nodeTransport(context),
    clock: context.environment.clock,
    urls,
  }).forRead();
}

/** Returns a transport that adds the user's access token to every request, and the flags' read level. */
export function nodeTransport({ environment, accessToken }: CommandContext, flags: LagFlags = {}): Transport {
  const bearer = new BearerTransport(environment.transport, () => {
    const token = accessToken();
    return token === undefined ? [] : [token];
  });
  const level = readLevelOf(flags);
  if (level === undefined) return bearer;
  return {
    request: (url, request) =>
      bearer.request(url, { ...request, headers: { ...request.headers, [READ_HEADER]: level } }),
    addsNoToken: () => bearer.addsNoToken(),
    close: () => bearer.close(),
  };
}

/**
 * Returns SHIPLOG_URL, which may be a list, or else the URL of a local cluster's primary.
 * @throws ShiplogError `bad-config` if SHIPLOG_URL is neither a URL nor a list of URLs.
 */
export function defaultUrl(context: CommandContext): string {
  const named = context.variables['SHIPLOG_URL'] ?? '';
  if (named === '') {
    context.onDefaultUrl();
    return DEFAULT_URL;
  }
  try {
    parseUrlList(named);
  } catch (error) {
    throw new ShiplogError(
      'bad-config',
      `SHIPLOG_URL is ${JSON.stringify(shownUrl(named))}, expected a URL like ${DEFAULT_URL}`,
      { cause: error },
    );
  }
  return [...new Set(addressDefaultsOf(context).urls)].join(',');
}
