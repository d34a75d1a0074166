/** In `cluster.json`, `shiplog init` keeps what it needs to add machines and renew certificates. */
import { join } from 'node:path';
import * as v from 'valibot';
import { ShiplogError } from '../../base/errors.ts';
import { WHOLE_NUMBER, validated } from '../../base/schema.ts';
import type { Disk } from '../../env/disk/disk.ts';
import { readConfigFile } from '../../config/config-file.ts';
import { MACHINE_NAME, type Machine, parseHost } from './machine.ts';

export interface ClusterDescription {
  /** The first node creates the cluster, unless `isFounded` is set. Read replicas come last. */
  readonly nodes: readonly Machine[];
  /** The removal of a node sets this, and only a restore clears it. */
  readonly isFounded?: boolean | undefined;
  readonly witness?: Machine | undefined;
  readonly arbiter?: string | undefined;
  readonly archive?: string | undefined;
  /** Clients may reach any node under these hosts, for example through a load balancer. */
  readonly aliases: readonly string[];
  /** The systemd unit lets the nodes talk to these networks, besides the private ones. */
  readonly networks: readonly string[];
  /** Each node gets this as its option `evict`. */
  readonly evict?: readonly string[] | undefined;
  /** How certificates name their scopes. An older folder keeps URNs, because its nodes may know nothing else. */
  readonly scopeForm?: 'url' | 'urn' | undefined;
}

export const DESCRIPTION_FILE = 'cluster.json';

const HOST = v.pipe(
  v.string(),
  v.check((host) => parseHost(host) === host),
);
const MACHINE = v.object({
  name: v.pipe(v.string(), v.regex(MACHINE_NAME)),
  host: HOST,
  port: WHOLE_NUMBER,
  isReadReplica: v.optional(v.boolean()),
});
const DESCRIPTION = v.object({
  nodes: v.pipe(v.array(MACHINE), v.nonEmpty()),
  isFounded: v.optional(v.boolean()),
  witness: v.optional(MACHINE),
  arbiter: v.optional(v.string()),
  archive: v.optional(v.string()),
  aliases: v.array(HOST),
  networks: v.array(v.string()),
  evict: v.optional(v.array(v.string())),
  scopeForm: v.optional(v.picklist(['url', 'urn'])),
});

/** @throws ShiplogError `bad-config` if the folder has no valid description. */
export async function readDescription(disk: Disk, directory: string): Promise<ClusterDescription> {
  const path = join(directory, DESCRIPTION_FILE);
  if (!(await disk.exists(path))) {
    throw new ShiplogError(
      'bad-config',
      `there is no ${path}: name the folder that \`shiplog init\` wrote with --dir`,
    );
  }
  const description = validated(DESCRIPTION, parseJson(await readConfigFile(disk, path)));
  if (description !== undefined) return description;
  throw new ShiplogError('bad-config', `${path} is damaged, expected it as \`shiplog init\` wrote it`);
}

/** Returns the nodes except the read replicas. Only these are `peers`: the first start waits for every peer. */
export function membersOf({ nodes }: Pick<ClusterDescription, 'nodes'>): Machine[] {
  return nodes.filter(({ isReadReplica }) => isReadReplica !== true);
}

/** Returns the nodes and the witness. */
export function machinesOf({ nodes, witness }: Pick<ClusterDescription, 'nodes' | 'witness'>): Machine[] {
  return witness === undefined ? [...nodes] : [...nodes, witness];
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
