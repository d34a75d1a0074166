/** The pair, its bucket and two gateways, installed from the folders that `shiplog init` writes. */
import { appendFileSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { NodeStatus } from '../../../lib/protocol/status-document.ts';
import { eventually } from '../../integration/init/eventually.ts';
import { BUCKET_ORIGIN, startBucket } from '../../integration/init/site-bucket.ts';
import type { Site } from '../../integration/init/site.ts';
import { Service } from './service.ts';

/** A Unix socket lets the load reach a gateway from outside the site's network. */
export const GATEWAY_SOCKET = '/run/shiplog-redis/redis.sock';
/** The soak waits long, for a busy machine, and polls slowly, because each poll starts a process. */
export const LONG_WAIT = { withinMs: 180_000, intervalMs: 1_000 };

/** The caches of a gateway grow to a share of its memory. With this little, they are full after the warm-up. */
const GATEWAY_FLAGS = `--socket ${GATEWAY_SOCKET} --memory 32MiB`;
const CA_FILE = 'shiplog-cluster/ca.pem';
const TOKEN_FILE = 'shiplog-cluster/admin.token';

export type Settings = Readonly<Record<string, string | readonly string[]>>;

export class Deployment {
  readonly site: Site;
  readonly isEncrypted: boolean;
  readonly nodes: readonly Service[];
  readonly gateways: readonly Service[];
  /** Kills strike only this node, because a process that restarts shows no leak. */
  readonly killableNode: Service;
  /** These processes must live through the whole run. */
  readonly survivors: readonly Service[];

  constructor(site: Site, { isEncrypted } = { isEncrypted: true }) {
    this.site = site;
    this.isEncrypted = isEncrypted;
    this.nodes = [
      new Service(site, { name: 'node1', address: '10.0.0.1', unit: 'shiplog@node1' }),
      new Service(site, { name: 'node2', address: '10.0.0.2', unit: 'shiplog@node2' }),
    ];
    this.gateways = [
      new Service(site, { name: 'gateway1', address: '10.0.0.11', unit: 'shiplog-redis' }),
      new Service(site, { name: 'gateway2', address: '10.0.0.12', unit: 'shiplog-redis' }),
    ];
    this.killableNode = this.nodes[1]!;
    this.survivors = this.services.filter((service) => service !== this.killableNode);
  }

  get services(): readonly Service[] {
    return [...this.nodes, ...this.gateways];
  }

  /** @param settings are added to the configuration of both nodes. */
  async install(settings: Settings): Promise<void> {
    const { site, nodes, gateways } = this;
    await startBucket(site);
    site.variables['AWS_SHARED_CREDENTIALS_FILE'] = join(site.home, 'aws-credentials');
    const addresses = nodes.map(({ address }) => address).join(' ');
    const bucket = `--bucket 's3://backups/soak?endpoint=${BUCKET_ORIGIN}'`;
    await site.type(`bin/shiplog init ${addresses} ${bucket} ${this.isEncrypted ? '' : '--plain-archive'}`);

    const folder = join(site.home, 'shiplog-cluster');
    for (const { name } of nodes) {
      const file = join(folder, name, `${name}.json`);
      writeFileSync(
        file,
        JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), ...settings }, null, 2),
      );
    }
    appendFileSync(join(folder, 'client/redis.env'), `GATEWAY_FLAGS=${GATEWAY_FLAGS}\n`);

    await Promise.all(nodes.map((node) => node.install(node.name, 'install.sh')));
    await this.untilReady();
    await Promise.all(gateways.map((gateway) => gateway.install('client', 'install-gateway.sh')));
  }

  /** Waits until the pair could fail over, and returns the roles. */
  async untilReady(): Promise<{ primary: Service; replica: Service; epochNumber: number }> {
    let statuses: readonly NodeStatus[] = [];
    await eventually(async () => {
      statuses = await Promise.all(this.nodes.map((node) => this.statusOf(node)));
      const hasBothRoles = statuses[0]!.role !== statuses[1]!.role;
      return hasBothRoles && statuses.every(({ inStep, failover }) => inStep && failover?.isPossible);
    }, LONG_WAIT);
    const index = statuses.findIndex(({ role }) => role === 'primary');
    return {
      primary: this.nodes[index]!,
      replica: this.nodes[1 - index]!,
      epochNumber: statuses[index]!.epoch!.number,
    };
  }

  statusOf(node: Service): Promise<NodeStatus> {
    return this.get(node, '/status');
  }

  /** The count in a node's status includes expired keys, and can be minutes old. This count is fresh. */
  async liveKeyCount(prefix: string): Promise<number> {
    const { count } = await this.get<{ count: number }>(this.nodes[0]!, `/keys?count=true&prefix=${prefix}`);
    return count;
  }

  /** Returns the bytes of log that the process of a node has written since its start. */
  async writtenLogBytes(node: Service): Promise<number> {
    const metrics = await this.#fetch(node, '/metrics', 'text/plain');
    return Number(/^shiplog_write_group_bytes_sum\S* (\S+)$/m.exec(metrics)?.[1]);
  }

  async get<Answer>(node: Service, target: string): Promise<Answer> {
    return JSON.parse(await this.#fetch(node, target, 'application/json'));
  }

  #fetch(node: Service, target: string, type: string): Promise<string> {
    const headers = `-H 'Accept: ${type}' -H "Authorization: Bearer $(cat ${TOKEN_FILE})"`;
    const curl = `curl -fsS --max-time 5 --cacert ${CA_FILE} ${headers}`;
    return this.site.type(`${curl} '${urlOf(node)}${target}'`);
  }

  /** Runs a command of `shiplog` with the operator's token. */
  shiplog(command: string): Promise<string> {
    return this.site.type(`bin/shiplog ${command} --token-file ${TOKEN_FILE} --ca-file ${CA_FILE}`);
  }
}

export function urlOf(node: Service): string {
  return `https://${node.address}:4455`;
}
