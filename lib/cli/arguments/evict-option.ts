import { InvalidArgumentError, Option } from 'commander';
import { appendBounds, evictionBounds } from '../../config/eviction-option.ts';
import { Refusal } from '../../config/option-types.ts';
import { OPTIONS } from '../../config/schema.ts';

/** Returns `--evict` for a command that passes the bounds on to nodes. It applies the nodes' rules. */
export function evictOption(): Option {
  return new Option('--evict <prefix=size>', OPTIONS.evict.description).argParser(addBounds);
}

function addBounds(text: string, earlier: readonly string[] = []): readonly string[] {
  const texts = evictionBounds()(appendBounds(text, earlier));
  if (texts instanceof Refusal) throw new InvalidArgumentError(`Expected ${texts.expected}.`);
  return texts;
}
