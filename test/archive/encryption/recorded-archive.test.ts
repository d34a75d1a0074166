/** Reads a recorded archive by lib/archive/FORMAT.md alone, so this file imports nothing from `lib`. */
import { globSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { zstdDecompressSync } from 'node:zlib';
import { expect } from 'chai';
import { shiplog } from '../../cli/shiplog-process.ts';

const FIXTURE = join(import.meta.dirname, '../../fixtures/encrypted-1');
const ARCHIVE = join(FIXTURE, 'archive');
const { subtle } = globalThis.crypto;
const EMPTY = Buffer.alloc(0);

async function derive(info: string, salt: Buffer, count: number): Promise<Buffer<ArrayBuffer>> {
  const secret = Buffer.from(readFileSync(join(FIXTURE, 'keys'), 'utf8').trim(), 'hex');
  const key = await subtle.importKey('raw', secret, 'HKDF', false, ['deriveBits']);
  const hkdf = {
    name: 'HKDF',
    hash: 'SHA-256',
    salt: Buffer.from(salt),
    info: Buffer.from(`shiplog archive ${info}`),
  };
  return Buffer.from(await subtle.deriveBits(hkdf, key, 8 * count));
}

async function decrypt(storedName: string): Promise<readonly [name: string, content: Buffer]> {
  const [, name, id, mac] = /^(.+)\.key-(\w+)-(\w+)$/.exec(storedName)!;
  expect(id).to.equal((await derive('id', EMPTY, 4)).toString('hex'));
  const hmac = { name: 'HMAC', hash: 'SHA-256' };
  const nameKey = await subtle.importKey('raw', await derive('name', EMPTY, 32), hmac, false, ['sign']);
  expect(mac).to.equal(
    Buffer.from(await subtle.sign(hmac, nameKey, Buffer.from(name!))).toString('hex', 0, 16),
  );

  const body = readFileSync(join(ARCHIVE, storedName));
  expect(body.toString('latin1', 0, 12)).to.equal('SHIPLOGE\x01\0\0\0');
  const derived = await derive('object', body.subarray(12, 44), 44);
  const key = await subtle.importKey('raw', derived.subarray(0, 32), 'AES-GCM', false, ['decrypt']);
  const additionalData = Buffer.concat([body.subarray(0, 44), Buffer.from(name!)]);
  const cipher = { name: 'AES-GCM', iv: derived.subarray(32), additionalData };
  return [name!, Buffer.from(await subtle.decrypt(cipher, key, body.subarray(44)))];
}

describe('a recorded encrypted archive', () => {
  it('can be decrypted from the description of its format', async () => {
    const storedNames = globSync('**', { cwd: ARCHIVE }).filter((path) =>
      statSync(join(ARCHIVE, path)).isFile(),
    );
    const objects = await Promise.all(storedNames.map(decrypt));
    const contentsOf = (kind: string): Buffer[] =>
      objects.filter(([name]) => name.includes(kind)).map(([, content]) => content);
    const unpacked = (kind: string): string =>
      contentsOf(kind)
        .map((content) => zstdDecompressSync(content.subarray(16)).toString())
        .join();
    expect(unpacked('/part-')).to.include('colorblue');
    expect(unpacked('/log/')).to.include('sessionann');
    expect(contentsOf('/manifest').join()).to.include('"firstKey":"color"');
    expect(contentsOf('/epochs/').join()).to.include('"history"');
    expect(contentsOf('/marks/')[0]).to.deep.equal(EMPTY);
  });

  it('is sound for this release, which names the key if it lacks that (slow)', async () => {
    const verified = await shiplog([
      'archive',
      'verify',
      ARCHIVE,
      '--archive-key-file',
      join(FIXTURE, 'keys'),
    ]);
    expect(verified.code, verified.stderr).to.equal(0);
    const id = (await derive('id', EMPTY, 4)).toString('hex');
    for (const command of [
      ['archive', 'list'],
      ['archive', 'verify'],
      ['restore', 'unused', '--dry-run', '--from'],
    ]) {
      const { code, stderr } = await shiplog([...command, ARCHIVE]);
      expect(code).to.equal(10);
      expect(stderr).to.include(`needs the key with the id ${id}`);
    }
  });
});
