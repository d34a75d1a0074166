/**
 * Leaves some file descriptors to files and to connections to other nodes. If connections could take all of them, the next
 * ones would be closed below Node, which neither counts them nor says so.
 */
import type { Socket } from 'node:net';

import { descriptorOf } from './node-insides.ts';

/** Or an eighth, where the limit is low. */
const DESCRIPTORS_KEPT = 64;

/**
 * The system gives a connection the lowest number that is free: a high one says that nearly all are taken.
 * @param limit of the process; undefined where it is not known.
 */
export function isWithinDescriptorCap(socket: Socket, limit = Infinity): boolean {
  return descriptorOf(socket) < limit - Math.min(DESCRIPTORS_KEPT, Math.ceil(limit / 8));
}
