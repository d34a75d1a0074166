/** Ports for what listens in another process. */
import { createSocket } from 'node:dgram';
import { createServer } from 'node:net';

/** Of a local cluster's three nodes, from its first one's port. */
export const CLUSTER_PORTS: readonly number[] = [0, 11, 22];

/**
 * Below the range from which the system takes ports for outgoing connections: one of those could take it
 * before a node does, or between two of its lives. Above 10080, which `fetch` refuses.
 */
const PORT_MIN = 10_100;
const PORT_COUNT = 22_000;

/**
 * Returns a port that nobody listens on, and whose neighbours at these `offsets` are as free. No test process
 * is given one of these ports again while this process lives.
 */
export async function freePort(offsets: readonly number[] = [0]): Promise<number> {
  for (;;) {
    const first = PORT_MIN + Math.floor(Math.random() * PORT_COUNT);
    const ports = offsets.map((offset) => first + offset);
    const areUsable = await Promise.all(ports.map(async (port) => (await reserve(port)) && isFree(port)));
    if (areUsable.every(Boolean)) return first;
  }
}

/**
 * Reserves a TCP port by binding the UDP port of the same number. Other processes see that, it does not keep
 * a server from listening, and the system releases it however this process ends.
 */
function reserve(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = createSocket('udp4').unref();
    socket.once('error', () => socket.close(() => resolve(false)));
    socket.bind(port, '127.0.0.1', () => resolve(true));
  });
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}
