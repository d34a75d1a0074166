/**
 * Replaces an idle primary behind its back, and then asks it to delete a key that only its successor has.
 *
 * Random faults hardly ever get there. Some client writes to the old primary first, and every later answer
 * of that node waits for this write, which no replica confirms.
 */
import { type Operators, PLAIN } from './operators.ts';
import { SimulatedClient } from './simulated-client.ts';
import type { World } from './world.ts';

const KEY = 'new';
/** Replicas confirm the last writes within this time. */
const QUIET_MS = 1_000;

/** Call this before any fault, while no other client works. */
export async function failOverWhileIdle(world: World, operators: Operators): Promise<void> {
  const { network, machines } = world;
  const [primary, successor] = [machines[0]!, machines[1]!];
  const client = new SimulatedClient(world, 'c0');
  await world.sleep(QUIET_MS);
  const endDisturbance = world.disturb();
  network.hidesHangUps = true;
  for (const { url } of machines.slice(1)) network.partition(primary.url, url);
  await operators.promote(successor, PLAIN);
  await client.send(successor, 'write', KEY, 'local');
  await client.send(primary, 'delete', KEY, 1);
  network.heal();
  endDisturbance();
}
