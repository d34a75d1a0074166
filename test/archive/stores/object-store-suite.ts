/** The contract of `ObjectStore`, which every store has to honour. */
import { randomBytes } from 'node:crypto';
import { expect } from 'chai';
import type { ObjectStore } from '../../../lib/archive/object-store.ts';
import { MIB } from '../../../lib/base/limits.ts';
import { rejectionOf } from '../../env/rejection.ts';

export const NO_ABORT = new AbortController().signal;

export async function namesIn(store: ObjectStore, prefix = ''): Promise<string[]> {
  return (await store.list(prefix, NO_ABORT)).map(({ name }) => name);
}

/** `open` returns an empty store for each test. */
export function objectStoreSuite(open: () => ObjectStore | Promise<ObjectStore>): void {
  let store: ObjectStore;
  const put = (name: string, text: string): Promise<void> => store.put(name, Buffer.from(text), NO_ABORT);
  const textOf = async (name: string): Promise<string | undefined> =>
    (await store.get(name, NO_ABORT))?.toString();

  beforeEach(async () => {
    store = await open();
  });

  it('is empty at first', async () => {
    expect(await namesIn(store)).to.deep.equal([]);
    expect(await namesIn(store, 'a/b/')).to.deep.equal([]);
    expect(await store.get('a/b', NO_ABORT)).to.equal(null);
  });

  it('returns the bytes that were put, from none to those of the largest frame', async () => {
    for (const size of [0, 1, 17 * MIB + 1]) {
      const body = randomBytes(size + 2).subarray(1, -1);
      await store.put(`log/${size}`, body, NO_ABORT);
      expect((await store.get(`log/${size}`, NO_ABORT))!.equals(body), `${size} bytes`).to.equal(true);
    }
  });

  it('replaces an object', async () => {
    await put('a/b', 'the longer one');
    await put('a/b', 'short');
    expect(await textOf('a/b')).to.equal('short');
    expect(await store.list('', NO_ABORT)).to.deep.equal([{ name: 'a/b', sizeBytes: 5 }]);
  });

  it('lists all levels below a prefix, in the order of the names', async () => {
    const names = ['A', 'a-b/c', 'a.b', 'a/b/c/d', 'a/c', 'a0', 'a_b', 'ab/c'];
    for (const name of names.toReversed()) await put(name, name);
    expect(await namesIn(store)).to.deep.equal(names);
    expect(await store.list('a/', NO_ABORT)).to.deep.equal([
      { name: 'a/b/c/d', sizeBytes: 7 },
      { name: 'a/c', sizeBytes: 3 },
    ]);
  });

  it('does not take a prefix for an object, or an object for a prefix', async () => {
    await put('a/b', 'kept');
    expect(await store.get('a', NO_ABORT)).to.equal(null);
    expect(await namesIn(store, 'a/b/')).to.deep.equal([]);
    await store.delete('a', NO_ABORT);
    expect(await textOf('a/b')).to.equal('kept');
  });

  it('deletes one object, also twice, and takes its name again', async () => {
    await put('a/b/c', 'gone');
    await put('a/d', 'kept');
    await store.delete('a/b/c', NO_ABORT);
    await store.delete('a/b/c', NO_ABORT);
    expect(await namesIn(store)).to.deep.equal(['a/d']);
    expect(await textOf('a/b/c')).to.equal(undefined);
    await put('a/b/c', 'back');
    expect(await textOf('a/b/c')).to.equal('back');
  });

  it('keeps one whole body if puts of a name overlap', async () => {
    const texts = ['a', 'b', 'c'].map((letter) => letter.repeat(100_000));
    await Promise.all(texts.map((text) => put('contested', text)));
    expect(texts.includes((await textOf('contested'))!)).to.equal(true);
  });

  it('rejects with the reason of an aborted signal, and changes nothing', async () => {
    await put('kept', 'old');
    const signal = AbortSignal.abort(new Error('given up'));
    const calls = [
      store.put('kept', Buffer.from('new'), signal),
      store.get('kept', signal),
      store.list('', signal),
      store.delete('kept', signal),
    ];
    for (const error of await Promise.all(calls.map(rejectionOf))) expect(error).to.equal(signal.reason);
    expect(await textOf('kept')).to.equal('old');
  });
}
