import { expect } from 'chai';
import { typeMarkOf } from '../../../lib/protocol/collection-mark.ts';
import { collectionPreview } from '../../../lib/redis/protocol/collection-preview.ts';
import { formatPageIndex } from '../../../lib/protocol/pages.ts';
import { collectionOf } from '../../support/paged-collection.ts';

describe('the preview of a collection', () => {
  it('counts the members of a large collection in place of showing its index', () => {
    const { value } = collectionOf('big', ['a', 'b']).root;
    expect(collectionPreview(value)).to.equal('(set) a large collection of 2 members, 66 B');
    expect(collectionPreview(value.slice(0, 70))).to.equal('(set) a large collection');
  });

  it('has the type and the members on one line', () => {
    expect(collectionPreview(`${typeMarkOf('set')}[\n" a",\n"]}"\n]}`)).to.equal('(set) " a", "]}"');
  });

  it('needs only the beginning of the value', () => {
    expect(collectionPreview(`${typeMarkOf('zset')}[\n["a",1],\n["b`)).to.equal('(zset) ["a",1], ["b');
  });

  it("leaves out the lines of a stream's groups, also if the stream is cut off", () => {
    const start = `${typeMarkOf('stream')}[\n["ann",7,-1,1,"1-1"],\n["1-1","ann",7,1]`;
    expect(collectionPreview(`${start},\n["2-0","a",",7,1]"],\n["3`)).to.equal(
      '(stream with groups) ["2-0","a",",7,1]"], ["3',
    );
    const closing =
      '"groupLines":2,"topId":"2-0","entriesAdded":2,"maxDeletedId":"0-0","groups":[["g","1-1",1,1,1]]}';
    expect(collectionPreview(`${start}\n],${closing}`)).to.equal(
      '(stream, 1 group, 1 pending) empty, last id 2-0',
    );
  });

  it('shows a list or stream without its closing line, and the last id of an empty stream', () => {
    expect(collectionPreview(`${typeMarkOf('list')}[\n"a",\n"b"\n]}`)).to.equal('(list) "a", "b"');
    expect(collectionPreview(`${typeMarkOf('stream')}[\n["1-1","a","1"]\n],"lastId":"2-0"}`)).to.equal(
      '(stream) ["1-1","a","1"]',
    );
    expect(collectionPreview(`${typeMarkOf('stream')}[\n],"lastId":"2-0"}`)).to.equal(
      '(stream) empty, last id 2-0',
    );
  });

  it('counts both ends of a large list, and tells no size if they are cut off', () => {
    const index = formatPageIndex({ height: 1, entries: [['0'.repeat(32), 0, 5, 100]] });
    const root = `${typeMarkOf('list')}\n${index}\n,"ends":[\n"a",\n"b"\n],"frontCount":1,"serial":1}`;
    expect(collectionPreview(root)).to.equal(
      `(list) a large collection of 7 members, ${100 + root.length} B`,
    );
    expect(collectionPreview(root.slice(0, root.indexOf('"b"')))).to.equal('(list) a large collection');
  });

  it('is undefined for a string', () => {
    expect(collectionPreview('{"set":[]}')).to.equal(undefined);
    expect(collectionPreview(`${typeMarkOf('string')}${typeMarkOf('set')}["a"]}`)).to.equal(undefined);
  });
});
