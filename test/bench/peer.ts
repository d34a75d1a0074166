/** The store that Shiplog is compared with: Valkey if it is installed, otherwise Redis. */
import { execFileSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { isOnPath } from './bench-process.ts';

export const PEER = isOnPath('valkey-server')
  ? { name: 'Valkey', program: 'valkey-server' }
  : { name: 'Redis', program: 'redis-server' };

/** The peer prints this line once it serves requests. */
export const PEER_READY = /ready to accept connections/i;

export const STORES = ['shiplog', 'peer'] as const;
export type StoreName = (typeof STORES)[number];

/** Returns the store's name as reports show it; the peer's name includes its version. */
export function storeLabel(store: StoreName): string {
  if (store === 'shiplog') return 'Shiplog';
  const output = execFileSync(PEER.program, ['--version'], { encoding: 'utf8' });
  return `${PEER.name} ${/\bv=([\d.]+)/.exec(output)?.[1] ?? '(unknown version)'}`;
}

/** Returns how to install a peer, or undefined if one is installed. */
export function missingPeer(): string | undefined {
  return isOnPath(PEER.program)
    ? undefined
    : 'the comparison needs valkey-server or redis-server on the PATH: ' +
        'apt-get install -y --no-install-recommends redis-server';
}

/**
 * Creates the peer's data directory and returns its command line. The peer syncs every write before it
 * replies, as Shiplog does, and takes no snapshots. All other settings are its defaults.
 */
export function peerCommand(directory: string, port: number, primaryPort?: number): readonly string[] {
  mkdirSync(directory);
  return [
    PEER.program,
    ...['--port', String(port), '--bind', '127.0.0.1', '--dir', directory],
    ...['--appendonly', 'yes', '--appendfsync', 'always', '--save', ''],
    ...(primaryPort === undefined ? [] : ['--replicaof', `127.0.0.1 ${primaryPort}`]),
  ];
}
