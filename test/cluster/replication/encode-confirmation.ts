import type { Confirmation } from '../../../lib/cluster/membership/follower.ts';
import { ConfirmationEncoder } from '../../../lib/cluster/replication/confirmation.ts';

/** Encodes a full line. */
export function encodeConfirmation(confirmation: Confirmation): Buffer {
  return new ConfirmationEncoder().encode(confirmation);
}
