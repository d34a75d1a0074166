import type { Clock } from './time/clock.ts';
import type { Disk } from './disk/disk.ts';
import type { Random } from './random.ts';
import type { Transport } from './network/transport.ts';

/**
 * A node's access to the outside world. The simulation tests replace all four parts, so that a cluster runs
 * deterministically from a random seed.
 */
export interface Environment {
  readonly clock: Clock;
  readonly disk: Disk;
  readonly transport: Transport;
  readonly random: Random;
}
