import { isRoot } from '../../../lib/redis/evaluator/stored/page-refs.ts';
import { type NodeProcess, TestCluster } from '../../support/cluster.ts';
import { FaultyLink, problem } from '../faulty-link.ts';
import { spawnGateway } from '../gateway-process.ts';
import { Wire } from '../wire.ts';
import { LOADED_SCRIPTS } from './commands/scripts.ts';
import type { Key } from './scene.ts';
import { GATEWAY_COUNT } from './steps.ts';
import { spawnValkey } from './valkey-process.ts';
import type { Figure, Variant } from './variants.ts';

const REDIS_CALLS = /^POST \/redis/;

/** Each connection to a gateway has a twin at Valkey, which gets the same commands. So both have the same watches. */
export interface TwinWires {
  readonly own: Wire;
  readonly valkey: Wire;
}

/** Runs a pair of nodes with its gateways, and one Valkey beside them. */
export class TwinServers implements AsyncDisposable {
  /** The client's connections, by the index of the gateway. */
  readonly wires: readonly TwinWires[];
  readonly hasPages: boolean;
  readonly #primary: NodeProcess;
  readonly #proxies: readonly FaultyLink[];
  readonly #resources: AsyncDisposableStack;
  #pagedCollections = 0;

  private constructor(
    wires: readonly TwinWires[],
    hasPages: boolean,
    { primary, proxies }: { readonly primary: NodeProcess; readonly proxies: readonly FaultyLink[] },
    resources: AsyncDisposableStack,
  ) {
    this.wires = wires;
    this.hasPages = hasPages;
    this.#primary = primary;
    this.#proxies = proxies;
    this.#resources = resources;
  }

  static async start({ nodeFlags, gatewayFlags, refusedGateway, figures }: Variant): Promise<TwinServers> {
    await using resources = new AsyncDisposableStack();
    const cluster = resources.adopt(await TestCluster.create(), (created) => created.dispose());
    // A pair grants cache leases only if it has an arbiter. A busy machine must cause no failover, which may
    // lose fills.
    const failover = { arbiter: `file://${cluster.directory}/arbiter`, 'failover-after-ms': '60s' };
    const [primary, replica] = await cluster.startPair({ ...failover, ...nodeFlags });
    const valkey = resources.use(await spawnValkey(cluster.directory));
    const proxies: FaultyLink[] = [];
    for (const node of refusedGateway === undefined ? [] : [primary, replica]) {
      const proxy = resources.use(await FaultyLink.to(node));
      proxy.answers = (request) => (REDIS_CALLS.test(request) ? problem(404, 'no-such-route') : undefined);
      proxies.push(proxy);
    }
    const connecting = Array.from({ length: GATEWAY_COUNT }, async (_, index): Promise<TwinWires> => {
      // One gateway names the replica first, as one on the replica's machine would.
      const direct = index === 1 ? [replica, primary] : [primary, replica];
      const nodes = index === refusedGateway ? proxies : direct;
      const gateway = resources.use(await spawnGateway(nodes, ...(gatewayFlags?.(index) ?? [])));
      return { own: resources.use(new Wire(gateway.port)), valkey: resources.use(new Wire(valkey.port)) };
    });
    // If one gateway fails to start, the others have to be among the resources before those are disposed of.
    await Promise.allSettled(connecting);
    const wires = await Promise.all(connecting);
    const servers = new TwinServers(
      wires,
      figures.includes('pagedCollections'),
      { primary, proxies },
      resources.move(),
    );
    await servers.sendToAll(LOADED_SCRIPTS.map((source) => ['script', 'load', source]));
    return servers;
  }

  /** Opens a further connection to a gateway, and its twin. The caller closes both. */
  connect(gateway: number): TwinWires {
    const { own, valkey } = this.wires[gateway]!;
    return { own: new Wire(own.socket.remotePort!), valkey: new Wire(valkey.socket.remotePort!) };
  }

  /** Returns the number of registered waiters in the primary's wait queues. */
  async registrationCount(): Promise<number> {
    return Number(/^shiplog_redis_places\S* (\d+)/m.exec(await this.#metrics())?.[1] ?? 0);
  }

  /** Returns the number of blocked clients on all gateways. */
  async blockedClientCount(): Promise<number> {
    const infos = await Promise.all(this.wires.map(({ own }) => own.call('info', 'clients')));
    return infos.reduce((sum, info) => sum + Number(/blocked_clients:(\d+)/.exec(info)![1]), 0);
  }

  async sendToAll(commands: readonly (readonly string[])[]): Promise<void> {
    await Promise.all(
      this.wires.flatMap(({ own, valkey }) => [own.pipeline(commands), valkey.pipeline(commands)]),
    );
  }

  /** Counts those keys that the primary stores as the root of a tree. It skips keys with odd names. */
  async countPagedCollections(keys: readonly Key[]): Promise<void> {
    for (const { name } of keys.filter((key) => /^\w:\d+$/.test(key.name))) {
      if (isRoot((await this.#primary.get(`redis/0/${name}`)) ?? '')) this.#pagedCollections += 1;
    }
  }

  async nearCacheHitsOf(gateway: number): Promise<number> {
    const info = await this.wires[gateway]!.own.call('info', 'shiplog');
    return Number(/shiplog_near_cache_hits:(\d+)/.exec(info)![1]);
  }

  async figures(): Promise<Readonly<Record<Figure, number>>> {
    let nearCacheHits = 0;
    for (const gateway of this.wires.keys()) nearCacheHits += await this.nearCacheHitsOf(gateway);
    const metrics = await this.#metrics();
    const countOf = (pattern: RegExp): number => Number(pattern.exec(metrics)?.[1] ?? 0);
    return {
      nearCacheHits,
      pagedCollections: this.#pagedCollections,
      fills: countOf(/^shiplog_fills_total\S* (\d+)/m),
      largeScripts: countOf(/^shiplog_large_scripts_total\S* (\d+)/m),
      primaryTransactions: countOf(/^shiplog_redis_transactions_total\S* (\d+)/m),
      closedDeclines: countOf(/^shiplog_redis_declined_total\S*reason="closed"\S* (\d+)/m),
      proxyRefusals: this.#proxies
        .flatMap(({ requests }) => requests)
        .filter((each) => REDIS_CALLS.test(each)).length,
    };
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#resources.disposeAsync();
  }

  async #metrics(): Promise<string> {
    return (await fetch(`${this.#primary.url}/metrics`)).text();
  }
}
