/** The only source of randomness for a node, so that the simulation can seed it. */
export interface Random {
  bytes(count: number): Buffer;
  /** Returns a uniformly distributed number in [0, 1). */
  uniform(): number;
}

/** Returns a random id of 128 bits, as 32 hex digits. It identifies a node, cluster, epoch or stream. */
export function randomId(random: Random): string {
  return random.bytes(16).toString('hex');
}
