/**
 * A primary and a replica in network namespaces of their own, with a wire between them on which the kernel
 * can lose every packet, in one direction or both, and counts what it has lost. Clients reach each node on
 * another wire, which stays whole:
 *
 *   primary  peer ═════════ peer  replica
 *     client ║                    ║ client
 *            ╚═════ the rig ══════╝
 */
import type { SeededRandom } from '../../../support/seeded-random.ts';
import type { ClusterPlaces, ClusterPorts, NodePlace } from '../rig/cluster.ts';
import { NetworkNamespace, addWire, findFreeNet } from '../rig/network-namespace.ts';
import type { Workbench } from '../rig/workbench.ts';

/** As the primary sees it. */
export type Loss = 'incoming' | 'outgoing' | 'both';

interface Machine {
  readonly namespace: NetworkNamespace;
  /** Where the rig reaches it, and where the other node does. */
  readonly clientAddress: string;
  readonly peerAddress: string;
}

export class PacketLoss {
  readonly #primary: Machine;
  readonly #replica: Machine;

  private constructor(primary: Machine, replica: Machine) {
    this.#primary = primary;
    this.#replica = replica;
  }

  /** Makes both namespaces. They are gone when the workbench is closed. */
  static async open(workbench: Workbench, random: SeededRandom): Promise<PacketLoss> {
    const primaryNamespace = await NetworkNamespace.open(workbench);
    const replicaNamespace = await NetworkNamespace.open(workbench);
    // From here on nothing else of this process runs: what is free stays free until it is taken.
    const net = findFreeNet(random);
    const primary = { namespace: primaryNamespace, clientAddress: `${net}.2`, peerAddress: `${net}.9` };
    const replica = { namespace: replicaNamespace, clientAddress: `${net}.6`, peerAddress: `${net}.10` };
    for (const [{ namespace, clientAddress }, rigAddress] of [
      [primary, `${net}.1`],
      [replica, `${net}.5`],
    ] as const) {
      addWire(
        { namespace: NetworkNamespace.own, device: `torture${namespace.pid}`, address: rigAddress },
        { namespace, device: 'client', address: clientAddress },
      );
    }
    addWire(
      { namespace: primaryNamespace, device: 'peer', address: primary.peerAddress },
      { namespace: replicaNamespace, device: 'peer', address: replica.peerAddress },
    );
    primaryNamespace.run(
      'nft',
      'add table ip loss; add chain ip loss incoming { type filter hook input priority 0; }; ' +
        'add chain ip loss outgoing { type filter hook output priority 0; }',
    );
    return new PacketLoss(primary, replica);
  }

  placesOf(ports: ClusterPorts): ClusterPlaces {
    const placeOf = ({ namespace, clientAddress, peerAddress }: Machine, port: number): NodePlace => ({
      launcher: namespace.launcher,
      host: clientAddress,
      advertiseUrl: `http://${peerAddress}:${port}`,
    });
    return { primary: placeOf(this.#primary, ports.primary), replica: placeOf(this.#replica, ports.replica) };
  }

  begin(loss: Loss): void {
    const { namespace } = this.#primary;
    if (loss !== 'outgoing') namespace.run('nft', 'add rule ip loss incoming iifname peer counter drop');
    if (loss !== 'incoming') namespace.run('nft', 'add rule ip loss outgoing oifname peer counter drop');
  }

  /**
   * Takes the connections between the nodes away from one of them. While everything is lost the other one
   * is not told, and goes on believing in them.
   */
  forget(node: 'primary' | 'replica'): void {
    const { namespace } = node === 'primary' ? this.#primary : this.#replica;
    const other = node === 'primary' ? this.#replica : this.#primary;
    const killed = namespace.run('ss', '--tcp', '--no-header', '--kill', 'dst', other.peerAddress);
    if (killed === '') {
      throw new Error(`the ${node} had no connection that it could forget, or its kernel can't end any`);
    }
  }

  /** @returns packets that were lost since `begin`. */
  end(): number {
    const { namespace } = this.#primary;
    const counters = namespace.run('nft', 'list table ip loss').matchAll(/counter packets (\d+)/g);
    namespace.run('nft', 'flush table ip loss');
    return [...counters].reduce((sum, [, packets]) => sum + Number(packets), 0);
  }
}
