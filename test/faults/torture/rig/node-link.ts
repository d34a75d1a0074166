/**
 * The way on which other nodes reach a node: its advertised URL leads here, and from here to its port. Cut,
 * it takes a node away from the others while clients still reach it. What was in here does not arrive, in
 * either direction. Silenced, it carries nothing and says nothing, as a network does that loses every packet;
 * then it goes on where it stopped.
 *
 * Sockets are destroyed, not reset: a reset that meets a shutdown under way fails and leaves the socket open.
 */
import { once } from 'node:events';
import { type Server, type Socket, connect, createServer } from 'node:net';
import { pipeline } from 'node:stream';

import type { LinkFault, Way } from '../faults/link-fault.ts';

/** From peers to the node, or from the node to its peers. */
export type Direction = 'to-node' | 'to-peer';

interface Lane {
  readonly from: Socket;
  readonly to: Socket;
  readonly direction: Direction;
}

export class NodeLink {
  readonly #server: Server;
  readonly #port: number;
  readonly #sockets = new Set<Socket>();
  /** Those that carry bytes unchanged. */
  readonly #lanes = new Set<Lane>();
  #isCut = false;
  #silenced: readonly Direction[] = [];
  #fault: LinkFault | undefined;

  /** From `port` of the loopback to `nodePort`. */
  static async open(port: number, nodePort: number): Promise<NodeLink> {
    const link = new NodeLink(port, nodePort);
    link.#server.listen(port, '127.0.0.1');
    await once(link.#server, 'listening');
    // It lives as long as whoever uses it: no reason of its own for the process to go on.
    link.#server.unref();
    return link;
  }

  private constructor(port: number, nodePort: number) {
    this.#port = port;
    this.#server = createServer((peer) => this.#join(peer, nodePort));
  }

  get url(): string {
    return `http://127.0.0.1:${this.#port}`;
  }

  /** Ends what is connected, and every new connection before a byte of it passes. */
  cut(): void {
    this.#isCut = true;
    this.#destroyAll();
  }

  /** Nothing passes any more, and nobody is told. */
  silence(directions: readonly Direction[]): void {
    this.#silenced = directions;
    for (const lane of this.#lanes) {
      if (directions.includes(lane.direction)) lane.from.unpipe(lane.to).pause();
    }
  }

  /** Bytes that wait here since it was silenced. */
  get heldBytes(): number {
    return [...this.#lanes].reduce((sum, { from }) => sum + from.readableLength, 0);
  }

  /** Ends what is connected; whoever comes back meets the fault. */
  harm(fault: LinkFault): void {
    this.#fault = fault;
    this.#destroyAll();
  }

  /** As it was made. Connections that met a fault are ended. */
  restore(): void {
    this.#isCut = false;
    for (const { from, to, direction } of this.#lanes) if (this.#silenced.includes(direction)) from.pipe(to);
    this.#silenced = [];
    if (this.#fault !== undefined) this.#destroyAll();
    this.#fault = undefined;
  }

  /** Resolves when nothing is open any more. */
  async close(): Promise<void> {
    this.#isCut = true;
    this.#server.close();
    const closed = [...this.#sockets].map(
      (socket) => new Promise((resolve) => socket.once('close', resolve)),
    );
    this.#destroyAll();
    await Promise.all(closed);
  }

  #destroyAll(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #join(peer: Socket, nodePort: number): void {
    if (this.#isCut) {
      peer.on('error', () => {});
      peer.destroy();
      return;
    }
    const node = connect(nodePort, '127.0.0.1');
    this.#tie(peer, node);
    this.#tie(node, peer);
    const passage = this.#fault?.passage();
    // Not before: what a fault lets pass shall arrive, although everything ends right after it.
    node.once('connect', () => {
      this.#carry({ from: peer, to: node, direction: 'to-node' }, passage?.toNode);
      this.#carry({ from: node, to: peer, direction: 'to-peer' }, passage?.toPeer);
    });
  }

  /** One does not outlive the other. */
  #tie(socket: Socket, other: Socket): void {
    this.#sockets.add(socket);
    socket.setNoDelay(true);
    socket.on('error', () => other.destroy());
    socket.once('close', () => {
      this.#sockets.delete(socket);
      other.destroy();
    });
  }

  #carry(lane: Lane, way: Way | undefined): void {
    const { from, to, direction } = lane;
    if (way !== undefined) {
      pipeline(from, way, to, () => {});
      return;
    }
    this.#lanes.add(lane);
    from.once('close', () => this.#lanes.delete(lane));
    if (!this.#silenced.includes(direction)) {
      from.pipe(to);
      return;
    }
    from.pause();
    // A socket that is paused when it connects would take nothing at all.
    from.read(0);
  }
}
