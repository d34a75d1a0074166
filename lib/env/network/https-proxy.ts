/** The proxy in `HTTPS_PROXY`, and the hosts that `NO_PROXY` exempts from it. No message quotes its password. */
import type { Agent, AgentOptions } from 'node:https';
import { BlockList, isIP } from 'node:net';
import { ShiplogError } from '../../base/errors.ts';
import type { Clock } from '../time/clock.ts';
import { type Variables, variable } from '../variables.ts';
import { https } from './node-http.ts';

/** Many machines set `HTTPS_PROXY` for all programs, so it counts only together with this variable. */
export const PROXY_SWITCH = 'SHIPLOG_USE_PROXY';

/**
 * Returns the proxy's URL, or undefined unless the user has switched it on.
 * @throws ShiplogError `bad-config` if a variable is malformed or missing.
 */
export function chosenProxy(variables: Variables): URL | undefined {
  const choice = variable(variables, PROXY_SWITCH) ?? 'false';
  if (choice === 'false' || choice === '0') return undefined;
  if (choice !== 'true' && choice !== '1') {
    throw new ShiplogError('bad-config', `${PROXY_SWITCH} must be true or false`);
  }
  const text = inEitherCase(variables, 'HTTPS_PROXY') ?? '';
  const url = URL.parse(text.includes('://') ? text : `http://${text}`);
  if (url !== null && /^https?:$/.test(url.protocol) && !/%(?![\da-f]{2})/i.test(text)) return url;
  throw new ShiplogError(
    'bad-config',
    `${PROXY_SWITCH} needs a URL like "http://proxy:3128" in HTTPS_PROXY, with any password percent-encoded`,
  );
}

/** Returns true if `HTTPS_PROXY` is set and applies to this URL, whether or not it is switched on. */
export function proxyCovers(variables: Variables, baseUrl: string): boolean {
  if (!baseUrl.startsWith('https:') || inEitherCase(variables, 'HTTPS_PROXY') === undefined) return false;
  const entries =
    inEitherCase(variables, 'NO_PROXY')
      ?.toLowerCase()
      .match(/[^\s,]+/g) ?? [];
  return !entries.some((entry) => exempts(entry, new URL(baseUrl)));
}

/** Returns an agent that reaches every server through a tunnel of the proxy. */
export function tunnelAgent(proxy: URL, clock: Clock, options: AgentOptions, timeoutMs: number): Agent {
  const agent = new https.Agent({ ...options, proxyEnv: { HTTPS_PROXY: proxy.href } });
  const connect = agent.createConnection.bind(agent);
  // Node.js can't abort a request that waits for its tunnel, so the tunnel needs a timeout of its own.
  agent.createConnection = (target, onConnected) => {
    const socket = connect(target, (error, tunnel) => {
      timer.cancel();
      onConnected?.(error, tunnel);
      // Node.js leaves the connection open if the proxy refuses the tunnel.
      if (error) socket?.destroy();
    });
    const timer = clock.setTimer(timeoutMs, () => {
      socket?.destroy(new Error(`no connection within ${timeoutMs} ms`));
    });
    return socket;
  };
  return agent;
}

function inEitherCase(variables: Variables, name: string): string | undefined {
  return variable(variables, name.toLowerCase()) ?? variable(variables, name);
}

/** The matching in Node.js knows no networks such as 10.0.0.0/8, with which pods exempt their API server. */
function exempts(entry: string, { hostname, port }: URL): boolean {
  const address = hostname.replaceAll(/^\[|\]$/g, '');
  if (entry.includes('/')) return isInNetwork(address, entry);
  const domain = entry.replace(/^\*?\./, '');
  const names = [address, hostname, `${hostname}:${port || 443}`];
  return entry === '*' || names.some((name) => name === domain || name.endsWith(`.${domain}`));
}

function isInNetwork(address: string, network: string): boolean {
  const [, first = '', length] = /^(.*)\/(\d+)$/.exec(network) ?? [];
  const version = isIP(first);
  if (version === 0 || Number(length) > (version === 4 ? 32 : 128)) return false;
  const family = version === 4 ? 'ipv4' : 'ipv6';
  const list = new BlockList();
  list.addSubnet(first, Number(length), family);
  return list.check(address, family);
}
