/**
 * A network in which each machine is a namespace with one wire to a router. The router can drop all packets
 * between two machines, and neither is told. The clients run in this process.
 *
 *   node ══╗          ╔══ arbiter
 *   node ══╬═ router ═╣
 *   node ══╝          ╚══ clients
 */
import type { SeededRandom } from '../../../support/seeded-random.ts';
import { NetworkNamespace, addWire, findFreeNet } from './network-namespace.ts';
import type { Workbench } from './workbench.ts';

/** Each wire takes one /30 subnet. */
const ADDRESSES_PER_WIRE = 4;

export interface Machine {
  readonly address: string;
  /** The prefix that makes a command run on this machine. */
  readonly launcher: readonly string[];
}

export class RoutedNetwork {
  /** The address from which this process and its children reach the machines. */
  readonly clientAddress: string;
  readonly #workbench: Workbench;
  readonly #router: NetworkNamespace;
  readonly #net: string;
  #wireCount = 0;

  private constructor(workbench: Workbench, router: NetworkNamespace, net: string) {
    this.#workbench = workbench;
    this.#router = router;
    this.#net = net;
    this.clientAddress = this.#connect(NetworkNamespace.own);
  }

  /** Creates the router and connects this process to it. The network lasts until the workbench is closed. */
  static async open(workbench: Workbench, random: SeededRandom): Promise<RoutedNetwork> {
    const router = await NetworkNamespace.open(workbench);
    router.run('sh', '-c', 'echo 1 >/proc/sys/net/ipv4/ip_forward');
    router.run(
      'nft',
      'add table ip cuts; add chain ip cuts passing { type filter hook forward priority 0; }',
    );
    return new RoutedNetwork(workbench, router, findFreeNet(random));
  }

  async addMachine(): Promise<Machine> {
    const namespace = await NetworkNamespace.open(this.#workbench);
    return { address: this.#connect(namespace), launcher: namespace.launcher };
  }

  /** Drops all packets between one address and the others, in both directions, until `mend` is called. */
  cut(address: string, others: readonly string[]): void {
    const set = `{ ${others.join(', ')} }`;
    this.#router.run(
      'nft',
      `add rule ip cuts passing ip saddr ${address} ip daddr ${set} counter drop; ` +
        `add rule ip cuts passing ip saddr ${set} ip daddr ${address} counter drop`,
    );
  }

  /**
   * Ends all cuts.
   * @throws Error if no packet was dropped, because such a cut proves nothing.
   */
  mend(): void {
    const rules = this.#router.run('nft', 'list table ip cuts');
    this.#router.run('nft', 'flush table ip cuts');
    if (!/counter packets [1-9]/.test(rules)) throw new Error(`the router dropped no packet: ${rules}`);
  }

  /** Lays a wire from the namespace to the router, and returns the address of the namespace. */
  #connect(namespace: NetworkNamespace): string {
    const subnet = this.#wireCount * ADDRESSES_PER_WIRE;
    this.#wireCount += 1;
    const gateway = `${this.#net}.${subnet + 1}`;
    const address = `${this.#net}.${subnet + 2}`;
    addWire(
      { namespace: this.#router, device: `wire${this.#wireCount}`, address: gateway },
      { namespace, device: `torture${this.#router.pid}`, address },
    );
    namespace.run('ip', 'route', 'add', `${this.#net}.0/24`, 'via', gateway);
    return address;
  }
}
