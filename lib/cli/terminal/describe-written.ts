import { counted } from '../../base/counted.ts';
import type { Written } from '../../client/call-types.ts';

/** Describes a finished write, such as `written at 1.c04d-42, also on 2 replicas`. */
export function describeWritten(verb: string, { position, ack }: Written): string {
  if (position === null) return `${verb} in memory: not synced yet`;
  if (ack === 'memory' || ack === 'local' || ack === 0) return `${verb} at ${position}`;
  return `${verb} at ${position}, also on ${counted(ack, 'replica')}`;
}
