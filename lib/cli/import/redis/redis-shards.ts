/** Finds the primaries of a Redis Cluster. SCAN on one of them would return only a part of the keys. */
import type { RedisServer } from './redis-address.ts';
import { type RedisConnection, RedisRefusal } from './redis-connection.ts';

/** A range of hash slots, and the primary that holds their keys. */
export interface SlotRange {
  readonly fromSlot: number;
  readonly throughSlot: number;
  readonly primary: RedisServer;
}

type SlotsReply = readonly [from: number, through: number, primary: [host: Buffer | null, port: number]][];

/**
 * Returns the slot ranges in their order. A server that is not in cluster mode has none.
 * @param seedHost is the host of `connection`. It stands in where the cluster announces no host.
 * @throws RedisError if the server is in cluster mode and does not tell its slots.
 */
export async function readSlots(
  connection: RedisConnection,
  seedHost: string,
): Promise<readonly SlotRange[]> {
  const command = ['CLUSTER', 'SLOTS'] as const;
  const reply = await connection.tryCall(command);
  if (reply instanceof RedisRefusal) {
    if (await isInClusterMode(connection)) throw connection.errorOf(command, reply);
    return [];
  }
  return (reply as SlotsReply)
    .map(([fromSlot, throughSlot, [host, port]]) => ({
      fromSlot,
      throughSlot,
      primary: { host: host?.toString() || seedHost, port },
    }))
    .toSorted((one, other) => one.fromSlot - other.fromSlot);
}

export function primariesOf(slots: readonly SlotRange[]): readonly RedisServer[] {
  return [...new Map(slots.map(({ primary }) => [`${primary.host} ${primary.port}`, primary])).values()];
}

/** Asks with HELLO, which no ACL can deny. Its reply alternates between names and values. */
async function isInClusterMode(connection: RedisConnection): Promise<boolean> {
  const reply = await connection.tryCall(['HELLO', '2']);
  if (!Array.isArray(reply)) return false;
  const fields = reply.map(String);
  return fields[fields.indexOf('mode') + 1] === 'cluster';
}
