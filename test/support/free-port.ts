/** Ports for what listens in another process. */
import { createServer } from 'node:net';

/** Of a local cluster's three nodes, from its first one's port. */
export const CLUSTER_PORTS: readonly number[] = [0, 11, 22];

/**
 * Below the range from which the system takes ports for outgoing connections: one of those could take it
 * before a node does, or between two of its lives. Above 10080, which `fetch` refuses.
 */
const PORT_MIN = 10_100;
const PORT_COUNT = 22_000;
/** Others in this process have them, though nobody may listen there yet. */
const given = new Set<number>();

/** A port that nobody listens on or was given before, and whose neighbours at these `offsets` are as free. */
export async function freePort(offsets: readonly number[] = [0]): Promise<number> {
  for (;;) {
    const first = PORT_MIN + Math.floor(Math.random() * PORT_COUNT);
    const ports = offsets.map((offset) => first + offset);
    if (ports.some((port) => given.has(port)) || !(await Promise.all(ports.map(isFree))).every(Boolean)) {
      continue;
    }
    for (const port of ports) given.add(port);
    return first;
  }
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}
