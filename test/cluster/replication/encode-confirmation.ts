import type { Confirmation } from '../../../lib/cluster/membership/follower.ts';
import { ConfirmationEncoder } from '../../../lib/cluster/replication/confirmation.ts';

/** Encodes a full line, which every release reads. */
export function encodeConfirmation(confirmation: Confirmation): Buffer {
  return new ConfirmationEncoder({ takesShortLines: false }).encode(confirmation);
}
