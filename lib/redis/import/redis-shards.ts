/** Finds the primaries of a Redis Cluster. SCAN on one of them would return only a part of the keys. */
import type { RedisServer } from './redis-address.ts';
import type { RedisConnection } from './redis-connection.ts';
import { isInClusterMode } from './redis-role.ts';
import { RedisRefusal } from './reply-parser.ts';

const SLOT_COUNT = 16_384;

/** A range of hash slots, and the primary that holds their keys. */
export interface SlotRange {
  readonly fromSlot: number;
  readonly throughSlot: number;
  readonly primary: RedisServer;
}

type SlotsReply = readonly [from: number, through: number, primary: [host: string | null, port: number]][];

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
      primary: { host: host || seedHost, port },
    }))
    .toSorted((one, other) => one.fromSlot - other.fromSlot);
}

export function primariesOf(slots: readonly SlotRange[]): readonly RedisServer[] {
  return [...new Map(slots.map(({ primary }) => [`${primary.host} ${primary.port}`, primary])).values()];
}

export function countUnservedSlots(slots: readonly SlotRange[]): number {
  return slots.reduce((count, { fromSlot, throughSlot }) => count - (throughSlot - fromSlot + 1), SLOT_COUNT);
}

/** Returns the slots that this primary is handing to another one, or none if it does not tell. */
export async function readMovingSlots(connection: RedisConnection): Promise<readonly string[]> {
  const nodes = await connection.tryCall(['CLUSTER', 'NODES']);
  if (typeof nodes !== 'string') return [];
  return Array.from(nodes.matchAll(/\[(\d+)->-/g), ([, slot]) => slot!);
}
