/** Parses flags that take a size, such as `4MiB`. */
import { InvalidArgumentError } from 'commander';
import { KIB } from '../../base/limits.ts';
import { COMMAND_LIMITS } from '../../redis/evaluator/limits.ts';
import { size } from '../../config/option-types.ts';

export const COLLECTION_SIZE = size(KIB, COMMAND_LIMITS.collectionBytes);

export function parseSize(parse: ReturnType<typeof size>, text: string): number {
  const bytes = parse(text);
  if (typeof bytes === 'number') return bytes;
  throw new InvalidArgumentError(`Expected ${bytes.expected}.`);
}
