/** Turns the nodes that a command line names into URLs, before the command runs. */
import type { Command } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import type { StatusDocument } from '../../client/admin/status-document.ts';
import { printable } from '../../env/observe/printable.ts';
import { DEFAULT_URL, hasScheme, isNodeParser, urlsIn } from '../arguments/common-options.ts';
import type { CommandContext } from '../command-context.ts';
import {
  type AddressDefaults,
  addressDefaultsOf,
  completeAddress,
  hasPort,
  listedUrlOf,
} from './node-address.ts';
import { nodeTransport } from './node-client.ts';
import { reasonToWithholdToken } from '../../tools/withheld-token.ts';

/** A node that is down delays the search for a name by this time at most. */
const LOOKUP_TIMEOUT_MS = 3_000;

/** Replaces each name, host and `host:port` among the command's options and arguments by a URL. */
export async function resolveNamedNodes(context: CommandContext, command: Command): Promise<void> {
  for (const option of command.options) {
    const list: unknown = command.getOptionValue(option.attributeName());
    if (!isNodeParser(option.parseArg) || typeof list !== 'string') continue;
    const source = command.getOptionValueSource(option.attributeName());
    command.setOptionValueWithSource(option.attributeName(), await resolveList(context, list), source);
  }
  for (const [index, argument] of command.registeredArguments.entries()) {
    const value = command.processedArgs[index] as string | readonly string[] | undefined;
    if (!isNodeParser(argument.parseArg) || value === undefined) continue;
    command.processedArgs[index] = await (typeof value === 'string'
      ? resolveList(context, value)
      : Promise.all(value.map((list) => resolveList(context, list))));
  }
}

/**
 * Returns the URL of a node that the user gave by its URL, its address or its name.
 * @throws ShiplogError `bad-flag` if the name is ambiguous, or `bad-config` if its node must not get the token.
 */
export async function resolveNode(context: CommandContext, node: string): Promise<string> {
  const defaults = addressDefaultsOf(context);
  const mayBeName = !hasScheme(node) && !hasPort(node) && listedUrlOf(node, defaults) === undefined;
  const memberUrl = mayBeName ? await urlOfMember(context, node, nodesToAsk(defaults)) : undefined;
  return memberUrl ?? completeAddress(node, defaults);
}

/** Works like `resolveNode`, for nodes that are separated by commas. */
export async function resolveList(context: CommandContext, list: string): Promise<string> {
  const urls = await Promise.all(urlsIn(list).map((node) => resolveNode(context, node)));
  return [...new Set(urls)].join(',');
}

/** A token or a CA may belong to any cluster, so the local one is asked only by a command that has neither. */
function nodesToAsk({ urls, hasToken, hasCa }: AddressDefaults): readonly string[] {
  return urls.length > 0 || hasToken || hasCa ? urls : [DEFAULT_URL];
}

async function urlOfMember(
  context: CommandContext,
  name: string,
  askedUrls: readonly string[],
): Promise<string | undefined> {
  const status = await firstStatus(context, askedUrls);
  if (status === undefined) return undefined;
  const named = [status, ...status.members].filter((member) => member.name === name);
  const [url, ...others] = new Set(named.map((member) => member.url));
  if (url === undefined) return undefined;
  if (others.length > 0) {
    const urls = printable([url, ...others].join(', '));
    throw new ShiplogError('bad-flag', `several nodes are called ${name}: give one of the URLs ${urls}`);
  }
  const reason = reasonToWithholdToken(context, askedUrls, url);
  if (reason !== undefined) throw new ShiplogError('bad-config', printable(`${name} (${url}) was ${reason}`));
  return url;
}

/** Returns undefined if no node tells its status. The word then counts as a host, which may still answer. */
function firstStatus(context: CommandContext, urls: readonly string[]): Promise<StatusDocument | undefined> {
  const options = {
    transport: nodeTransport(context),
    clock: context.environment.clock,
    timeoutMs: LOOKUP_TIMEOUT_MS,
  };
  return Promise.any(urls.map((url) => new ShiplogClient({ ...options, url }).status())).catch(
    () => undefined,
  );
}
