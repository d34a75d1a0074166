/** A gateway on a fake clock, with a link to a real node that the test controls. */
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import type { GatewayOptions } from '../../lib/redis/gateway/gateway.ts';
import { type NodeProcess, eventually } from '../support/cluster.ts';
import { FakeClock } from '../support/fake-clock.ts';
import { FaultyLink } from './faulty-link.ts';
import { type LocalGateway, startLocalGateway } from './local-gateway.ts';
import { Wire } from './wire.ts';
import type { WritePath } from './write-paths.ts';

export const WRITES = /^POST \/(batch|redis|set\/)/;
export const READS = /^(GET \/get|POST \/mget)/;

export interface RigOptions extends Partial<GatewayOptions> {
  /** Default: `primary`. */
  readonly path?: WritePath;
}

let rigCount = 0;

export class GatewayRig implements AsyncDisposable {
  readonly clock: FakeClock;
  readonly link: FaultyLink;
  readonly local: LocalGateway;
  /** Each rig has a prefix of its own, so that tests can share a node. */
  readonly prefix: string;
  /** A client that waits for each reply. */
  readonly wire: Wire;
  readonly #node: NodeProcess;
  readonly #wires: Wire[] = [];

  private constructor(
    node: NodeProcess,
    { clock, link, local, prefix }: Pick<GatewayRig, 'clock' | 'link' | 'local' | 'prefix'>,
  ) {
    this.#node = node;
    this.clock = clock;
    this.link = link;
    this.local = local;
    this.prefix = prefix;
    this.wire = this.connect();
  }

  static async start(node: NodeProcess, { path, ...options }: RigOptions = {}): Promise<GatewayRig> {
    const clock = FakeClock.withRealTurns();
    const link = await FaultyLink.to(node, path);
    rigCount += 1;
    const prefix = options.prefix ?? `rig${rigCount}/`;
    const environment = { clock, random: createRealEnvironment().random };
    const local = await startLocalGateway([link], { environment, prefix, ...options });
    const rig = new GatewayRig(node, { clock, link, local, prefix });
    await rig.wire.call('ping');
    return rig;
  }

  connect(): Wire {
    const wire = new Wire(this.local.port);
    this.#wires.push(wire);
    return wire;
  }

  /** Sends inline commands on a new connection, and returns it once the gateway has received them. */
  async send(commands: string): Promise<Wire> {
    const receivedBytes = (): number => this.local.gateway.figures().receivedBytes;
    const expectedBytes = receivedBytes() + commands.length;
    const wire = this.connect();
    wire.socket.write(commands);
    await eventually(async () => receivedBytes() >= expectedBytes);
    return wire;
  }

  /** Works like `send`, and also waits until the link holds a request that matches. */
  async sendAndHold(commands: string, pattern = WRITES): Promise<Wire> {
    this.link.holds = pattern;
    const wire = await this.send(commands);
    await this.link.untilHolding();
    return wire;
  }

  /** Closes the client's side at once, as `nc` does, and resolves when the gateway has noticed. */
  async halfClose({ socket }: Wire): Promise<void> {
    const { localPort } = socket;
    const accepted = this.local.sockets.findLast(({ remotePort }) => remotePort === localPort)!;
    socket.end();
    await eventually(async () => accepted.readableEnded);
  }

  /** Closes the client's side after a timeout of 0.1 s. Returns the gateway's last replies. */
  giveUp(wire: Wire): Promise<string> {
    this.clock.advanceSync(100);
    wire.socket.end();
    return wire.closed;
  }

  /** Reads a key of database 0 on the node. */
  stored(key: string): Promise<string | undefined> {
    return this.#node.get(`${this.prefix}0/${key}`);
  }

  countRequests(pattern: RegExp): number {
    return this.link.requests.filter((request) => pattern.test(request)).length;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.link.refuse(undefined);
    await this.link.deliver();
    for (const { socket } of this.#wires) socket.destroy();
    await this.clock.stepUntil(Promise.resolve(this.local[Symbol.asyncDispose]()));
    await this.link[Symbol.asyncDispose]();
  }
}
