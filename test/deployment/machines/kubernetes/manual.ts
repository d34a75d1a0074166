/** The code blocks of the manual's pages on Kubernetes. */
import assert from 'node:assert';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { BUCKET_ORIGIN } from '../../../integration/init/site-bucket.ts';
import { PROJECT } from '../../package/user-machine.ts';

const TEXT = ['kubernetes.md', 'kubernetes-operations.md']
  .map((page) => readFileSync(join(PROJECT, 'docs/operate', page), 'utf8'))
  .join('\n')
  .replaceAll('?region=eu-west-1', `$&&endpoint=${BUCKET_ORIGIN}`);
const BLOCKS = [...TEXT.matchAll(/^```\w+\n([^`]+)^```/gm)].map(([, block]) => block!);

/** Returns the only block that contains `words`. Its archive is the lab's bucket. */
export function blockWith(words: string): string {
  const found = BLOCKS.filter((block) => block.includes(words));
  assert.equal(found.length, 1, `the manual has ${found.length} blocks with "${words}"`);
  return found[0]!;
}

/** Returns the commands of that block, without their prompts. */
export function commandsWith(words: string): string[] {
  return [...blockWith(words).matchAll(/^\$ (.+)$/gm)].map(([, command]) => command!);
}
