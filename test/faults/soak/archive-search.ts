/** Searches the bucket for the table's keys and values, as its owner could. */
import assert from 'node:assert/strict';
import { globSync, mkdirSync, readFileSync, readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { zstdDecompressSync } from 'node:zlib';
import { bucketRequest } from '../../integration/init/site-bucket.ts';
import type { Deployment } from './deployment.ts';

const ZSTD_MAGIC = Buffer.from('28b52ffd', 'hex');
/** Every key of the load begins with this, also those that have expired by the end. */
const KEY_PREFIX = 'redis/';
/** A shorter text could occur in random bytes. */
const TEXT_LENGTH_MIN = 8;
const SAMPLE_ROWS_MAX = 200;
const OBJECTS_PER_COMMAND = 50;

/** Call it after `checkRestore`, whose export it reads. Without a key, the search must find what it looks for. */
export async function checkSecrecy(deployment: Deployment): Promise<void> {
  const { site, isEncrypted } = deployment;
  const lines = readFileSync(join(site.home, 'table.ndjson'), 'utf8').trimEnd().split('\n').slice(1, -1);
  const step = Math.ceil(lines.length / SAMPLE_ROWS_MAX);
  const rows = lines
    .filter((_, index) => index % step === 0)
    .map((line) => JSON.parse(line) as { key: string; value?: string });
  const searched = {
    keys: [KEY_PREFIX, ...rows.map(({ key }) => key)],
    values: rows.flatMap(({ value = '' }) => (value.length < TEXT_LENGTH_MIN ? [] : [value])),
  };
  const contents = (await download(deployment)).flatMap((body) => [body, ...decompressed(body)]);
  for (const [kind, texts] of Object.entries(searched)) {
    const foundCount = texts.filter((text) => contents.some((content) => content.includes(text))).length;
    assert.ok(texts.length > 0, `the table has no ${kind} to search for`);
    assert.equal(
      foundCount,
      isEncrypted ? 0 : texts.length,
      `the bucket shows ${foundCount} of ${texts.length} ${kind}`,
    );
  }
}

async function download({ site }: Deployment): Promise<readonly Buffer[]> {
  // MinIO keeps a folder for each object.
  const names = globSync('backups/**/xl.meta', { cwd: site.workbench.path('minio/data') }).map(dirname);
  const directory = join(site.home, 'objects');
  mkdirSync(directory);
  for (let start = 0; start < names.length; start += OBJECTS_PER_COMMAND) {
    // Retention may delete an object meanwhile.
    const commands = names
      .slice(start, start + OBJECTS_PER_COMMAND)
      .map((name, index) => `${bucketRequest('GET', name)} -o objects/${start + index} || true`);
    await site.type(commands.join('\n'));
  }
  const bodies = readdirSync(directory).map((name) => readFileSync(join(directory, name)));
  assert.ok(
    bodies.length > names.length / 2,
    `only ${bodies.length} of ${names.length} objects could be downloaded`,
  );
  return bodies;
}

/** Returns the content of each Zstandard frame in an object, wherever it begins. */
function decompressed(body: Buffer): readonly Buffer[] {
  const contents = [];
  for (let at = body.indexOf(ZSTD_MAGIC); at >= 0; at = body.indexOf(ZSTD_MAGIC, at + 1)) {
    try {
      contents.push(zstdDecompressSync(body.subarray(at)));
    } catch {
      // These four bytes were there by chance.
    }
  }
  return contents;
}
