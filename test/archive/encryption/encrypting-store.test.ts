import { randomBytes } from 'node:crypto';
import { inspect } from 'node:util';
import { expect } from 'chai';
import { idsOf, parseArchiveKeys } from '../../../lib/archive/encryption/archive-keys.ts';
import { loadCatalogs } from '../../../lib/archive/load-catalog.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { MemoryObjectStore } from '../../support/memory-object-store.ts';
import { ArchivedLog } from '../archived-log.ts';
import { NO_ABORT, objectStoreSuite } from '../stores/object-store-suite.ts';
import { FIRST, SECOND, WRONG, idOf, withKeys } from './test-keys.ts';

describe('a store that encrypts', () => {
  objectStoreSuite(() => withKeys(new MemoryObjectStore(), FIRST));

  it('notices each flipped bit, and each cut', async () => {
    const inner = new MemoryObjectStore();
    const store = withKeys(inner, FIRST);
    await store.put('object', Buffer.from('a session token'), NO_ABORT);
    const [[name, body]] = [...inner.objects] as [[string, Buffer]];
    for (let bit = 0; bit < 8 * body.length; bit += 1) {
      const flipped = Buffer.from(body);
      flipped[bit >> 3]! ^= 1 << (bit & 7);
      for (const changed of [flipped, body.subarray(0, bit >> 3)]) {
        inner.objects.set(name, changed);
        expect(await rejectionOf(store.get('object', NO_ABORT))).to.include({ code: 'archive-damaged' });
      }
    }
  });

  it('returns contents of any size, and leaves what it is given as it was', async () => {
    const store = withKeys(new MemoryObjectStore(), FIRST);
    for (const size of [0, 1, 65_535, 65_536, 65_537, 200_001]) {
      const content = randomBytes(size);
      const copy = Buffer.from(content);
      await store.put('object', content, NO_ABORT);
      expect([content.equals(copy), (await store.get('object', NO_ABORT))!.equals(copy)]).to.deep.equal([
        true,
        true,
      ]);
    }
  });

  it('lists a cluster beside one that needs another key, and names that key', async () => {
    const log = new ArchivedLog();
    await log.putSnapshot(1);
    const inner = new MemoryObjectStore();
    for (const [name, body] of log.store.objects) {
      await withKeys(inner, FIRST).put(name, body, NO_ABORT);
      await withKeys(inner, SECOND).put(`${'e'.repeat(32)}${name.slice(32)}`, body, NO_ABORT);
    }
    const catalogs = await loadCatalogs(withKeys(inner, FIRST), { signal: NO_ABORT });
    const [locked] = catalogs.filter(({ needsKey }) => needsKey);
    expect(catalogs.map(({ spans }) => spans.length)).to.have.members([1, 0]);
    expect(locked!.problems[0]!.message).to.include(idOf(SECOND));
    expect(await rejectionOf(loadCatalogs(withKeys(inner, WRONG), { signal: NO_ABORT }))).to.include({
      code: 'archive-key-needed',
    });
  });
});

describe('a key file', () => {
  it('may have comments, blanks, capitals, a byte order mark and any line ends', () => {
    const text = `\uFEFF# new\r\n  ${WRONG.toUpperCase()}  # since May\r\n\r\nplain\r${FIRST}\n${WRONG}`;
    expect(idsOf(parseArchiveKeys('keys', text))).to.deep.equal([idOf(WRONG), idOf(FIRST), 'plain']);
  });

  it('is refused without a key or with a mistyped one, and is never quoted', () => {
    expect(() => parseArchiveKeys('keys', 'plain\n')).to.throw('keys has no key');
    expect(() => parseArchiveKeys('keys', `${FIRST}\n${SECOND.slice(1)}`)).to.throw(
      /^line 2 of keys is no key[^2]*64 hex/,
    );
    expect(inspect(parseArchiveKeys('keys', FIRST), { depth: 9, showHidden: true })).not.to.match(
      /1111|11 11/,
    );
  });
});
