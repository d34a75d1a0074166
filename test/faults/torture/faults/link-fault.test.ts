import { expect } from 'chai';

import { SeededRandom } from '../../../support/seeded-random.ts';
import { BitFlips, CutLater, Delay, EndlessBody, type Way } from './link-fault.ts';

const CONFIRM = 'POST /peer/confirm?stream=1 HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n';
const BODY = 'x'.repeat(100_000);

describe('faults of a link', () => {
  it('cuts one direction, the other and both after a number of bytes, then after one more', async () => {
    const fault = new CutLater(3);
    const passed: string[] = [];
    for (let index = 0; index < 4; index += 1) {
      const { toNode, toPeer } = fault.passage();
      passed.push(`${await carried(toNode, 'ab', 'cdef')} ${await carried(toPeer, 'ab', 'cdef')}`);
    }
    expect(passed).to.deep.equal(['abc abcdef', 'abcdef abc', 'abc abc', 'abcd abcdef']);
    expect(fault.hits).to.equal(5);
  });

  it('flips bits of the log and of its confirmations, and of nothing else', async () => {
    const fault = new BitFlips(new SeededRandom(1));
    const flippedOf = async (request: string): Promise<readonly boolean[]> => {
      const { toNode, toPeer } = fault.passage();
      const there = request + BODY;
      return [(await carried(toNode, there)) !== there, (await carried(toPeer, BODY)) !== BODY];
    };
    expect(await flippedOf('GET /wal?after=1')).to.deep.equal([false, true]);
    expect(await flippedOf(CONFIRM)).to.deep.equal([true, false]);
    expect(fault.hits).to.equal(2);
    expect(await flippedOf('POST /set/key')).to.deep.equal([false, false]);
    expect(fault.hits).to.equal(2);
  });

  it('flips bits of the log also where the connection has carried a write before', async () => {
    const { toNode, toPeer } = new BitFlips(new SeededRandom(1)).passage();
    await carried(toNode, 'POST /set/key HTTP/1.1\r\n\r\nvalue', 'GET /wal?after=1');
    expect(await carried(toPeer, BODY)).to.not.equal(BODY);
  });

  it('lets the head of an answer pass and goes on for ever', async () => {
    const fault = new EndlessBody();
    let taken = '';
    for await (const chunk of fault
      .passage()
      .toPeer(chunksOf('HTTP/1.1 200 OK\r\nContent-Le', 'ngth: 2\r\nETag: "1"\r\n\r\nOK'))) {
      taken += chunk.toString();
      if (taken.length > 1_000_000) break;
    }
    expect(
      taken.startsWith(
        'HTTP/1.1 200 OK\r\nETag: "1"\r\nTransfer-Encoding: chunked\r\n\r\nfffffffffff\r\nxxx',
      ),
    ).to.equal(true);
    expect(fault.hits).to.be.above(900_000);
  });

  it('leaves a write that is passed on as it is', async () => {
    const { toNode } = new EndlessBody().passage();
    expect(await carried(toNode, 'POST /set/key HTTP/1.1\r\n\r\n', 'value')).to.equal(
      'POST /set/key HTTP/1.1\r\n\r\nvalue',
    );
  });

  it('keeps the order of what it delays', async () => {
    const fault = new Delay(new SeededRandom(1));
    expect(await carried(fault.passage().toNode, 'a', 'b', 'c')).to.equal('abc');
    expect(fault.hits).to.equal(3);
  });
});

async function* chunksOf(...chunks: readonly string[]): AsyncGenerator<Buffer> {
  for (const chunk of chunks) yield Buffer.from(chunk);
}

async function carried(way: Way, ...chunks: readonly string[]): Promise<string> {
  let text = '';
  for await (const chunk of way(chunksOf(...chunks))) text += chunk.toString('latin1');
  return text;
}
