/** The only source of randomness for a node, so that the simulation can seed it. */
export interface Random {
  bytes(count: number): Buffer;
  /** Returns a uniformly distributed number in [0, 1). */
  uniform(): number;
}

/** Returns 128 random bits as 32 hex digits. Nodes, clusters, epochs and streams get such ids. */
export function randomId(random: Random): string {
  return random.bytes(16).toString('hex');
}
