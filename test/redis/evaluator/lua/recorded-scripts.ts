import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { load } from 'js-yaml';

interface RecordedScript {
  readonly script: string;
  readonly reply: string;
}

/** Scripts with Valkey's replies, by topic. */
export const RECORDED_SCRIPTS = load(
  readFileSync(join(import.meta.dirname, 'recorded-scripts.yaml'), 'utf8'),
) as Record<string, RecordedScript[]>;
