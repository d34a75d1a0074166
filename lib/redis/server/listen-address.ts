/** Binds a server of the gateway to a port, a Unix socket, or a socket that systemd holds. */
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { chmod, lstat, rm } from 'node:fs/promises';
import { type Server, connect } from 'node:net';
import { promisify } from 'node:util';
import { ShiplogError, messageOf } from '../../base/errors.ts';
import type { Variables } from '../../env/variables.ts';

export interface TcpAddress {
  readonly host: string;
  readonly port: number;
  readonly reusePort?: boolean | undefined;
}

interface UnixAddress {
  readonly path: string;
  readonly mode: number | undefined;
  readonly group: string | undefined;
}

/** The port on both addresses that `localhost` can mean. A machine without IPv6 has only the first. */
export interface LocalhostAddress {
  readonly localhostPort: number;
  readonly reusePort?: boolean | undefined;
}

export type ListenAddress = TcpAddress | UnixAddress | { readonly fd: number };

const FIRST_INHERITED_DESCRIPTOR = 3;
const OWNER_ONLY_UMASK = 0o177;
const GROUP_MODE = 0o660;
/**
 * The kernel lowers this to `net.core.somaxconn`. Node.js calls listen(2) on an inherited socket too, where its
 * default of 511 would shorten the queue that holds new connections during a restart. For such a socket, it
 * takes the backlog only as an argument, not as an option.
 */
const BACKLOG = 2 ** 31 - 1;

/** Returns the sockets of systemd's socket activation, as sd_listen_fds(3) describes them. */
export function inheritedSockets(variables: Variables, pid: number): readonly ListenAddress[] {
  const length = variables['LISTEN_PID'] === String(pid) ? Number(variables['LISTEN_FDS']) : 0;
  return Array.from({ length }, (_, index) => ({ fd: FIRST_INHERITED_DESCRIPTOR + index }));
}

export function isLoopback(host: string): boolean {
  return /^(localhost|::1|127(\.\d+){3})$/.test(host);
}

/** Returns true if `listenAt` has failed because this machine has no IPv6, or has it turned off. */
export function lacksIpv6(error: unknown): boolean {
  const { code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException;
  return code === 'EAFNOSUPPORT' || code === 'EADDRNOTAVAIL';
}

/** @throws ShiplogError `port-in-use`, `bad-config`. */
export async function listenAt(server: Server, address: ListenAddress): Promise<void> {
  try {
    if ('path' in address) await listenAtPath(server, address);
    else await once(server.listen(address, BACKLOG), 'listening');
  } catch (cause) {
    const isTaken = (cause as NodeJS.ErrnoException).code === 'EADDRINUSE';
    const reason = isTaken ? 'it is taken, perhaps by Redis; stop that, or name another' : messageOf(cause);
    const message = `the gateway can't listen on ${nameOf(address)}: ${reason.trim()}`;
    throw new ShiplogError(isTaken ? 'port-in-use' : 'bad-config', message, { cause });
  }
}

async function listenAtPath(server: Server, address: UnixAddress): Promise<void> {
  const { path, group, mode = group === undefined ? undefined : GROUP_MODE } = address;
  await removeDeadSocket(path);
  if (mode === undefined) {
    await once(server.listen({ path }, BACKLOG), 'listening');
    return;
  }
  // No other user may connect before the socket has its group and mode.
  const umask = process.umask(OWNER_ONLY_UMASK);
  server.listen({ path }, BACKLOG);
  process.umask(umask);
  await once(server, 'listening');
  // Node.js can't look up a group by its name.
  if (group !== undefined) await promisify(execFile)('chgrp', ['--', group, path]);
  await chmod(path, mode);
}

/** A gateway that was killed leaves its socket behind. Any other obstacle is for `listen` to report. */
async function removeDeadSocket(path: string): Promise<void> {
  const stats = await lstat(path).catch(() => undefined);
  if (stats?.isSocket() !== true) return;
  const probe = connect(path);
  try {
    await once(probe, 'connect');
    probe.destroy();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ECONNREFUSED') await rm(path);
  }
}

function nameOf(address: ListenAddress): string {
  if ('fd' in address) return "systemd's socket";
  return 'path' in address ? address.path : `port ${address.port}`;
}
