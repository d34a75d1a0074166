import { SeededRandom } from '../support/seeded-random.ts';

/** Returns the indexes of all keys in random order, as an application would write them. Each call gives the same order. */
export function fillOrder(keys: number): Uint32Array {
  const random = new SeededRandom(1);
  const order = new Uint32Array(keys);
  for (let index = 0; index < keys; index += 1) {
    const place = random.below(index + 1);
    order[index] = order[place]!;
    order[place] = index;
  }
  return order;
}
