/** The folder that `shiplog init` writes for a pair on this machine, and the commands of its nodes. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { freePort } from '../../support/free-port.ts';
import { LAUNCHER } from '../../support/program.ts';

export const NODE_NAMES = ['a', 'b'] as const;

export type NodeName = (typeof NODE_NAMES)[number];
export type Scheme = 'http' | 'https';

export async function initPair(folder: string, host = '127.0.0.1'): Promise<void> {
  const machines = [];
  for (const name of NODE_NAMES) machines.push(`${name}=${host}:${await freePort()}`);
  execFileSync(LAUNCHER, ['init', '--dir', folder, '--manual-failover', ...machines], { stdio: 'pipe' });
}

export function nodeUrl(folder: string, name: NodeName, scheme: Scheme): string {
  const addresses = readFileSync(`${folder}/client/urls`, 'utf8').match(/[\d.]+:\d+/g)!;
  return `${scheme}://${addresses[NODE_NAMES.indexOf(name)]}`;
}

/** The node gets the tokens and certificates of `shiplog init`, and directories as arbiter and archive. */
export function serveCommand(folder: string, name: NodeName, scheme: Scheme): readonly string[] {
  const own = `${folder}/${name}`;
  const { hostname, port } = new URL(nodeUrl(folder, name, scheme));
  const certificate = ['--cert-file', `${own}/${name}.pem`, '--key-file', `${own}/${name}.key`];
  return [
    ...[LAUNCHER, 'serve', '--name', name, '--host', hostname, '--port', port, '--data-dir', `${own}/data`],
    ...['--token-file', `${own}/tokens`, '--ack-default', 'step'],
    ...['--arbiter', `file://${folder}/arbiter`, '--archive', `file://${folder}/archive`],
    ...(scheme === 'https' ? [...certificate, '--ca-file', `${folder}/ca.pem`] : []),
  ];
}
