import { expect } from 'chai';
import { setKey } from '../../lib/tools/load-generator/protocol.ts';
import { RespAnswerParser, RespProtocol } from './resp-protocol.ts';

describe('the bench beside Valkey or Redis', () => {
  it('makes requests that Redis takes, with the key written in', () => {
    const protocol = new RespProtocol(3);
    const { bytes, digitsAt } = protocol.template('set');
    setKey(bytes, digitsAt, 1_234);
    expect(bytes.toString()).to.equal('*3\r\n$3\r\nSET\r\n$14\r\nbench:00001234\r\n$3\r\nvvv\r\n');
    expect(protocol.template('get').bytes.toString()).to.equal(
      '*2\r\n$3\r\nGET\r\n$14\r\nbench:00000000\r\n',
    );
  });

  it('waits for replicas where it is told to, and counts each write once', () => {
    const protocol = new RespProtocol(3, 1);
    expect(protocol.template('set').bytes.toString()).to.match(
      /\r\nvvv\r\n\*3\r\n\$4\r\nWAIT\r\n\$1\r\n1\r\n\$1\r\n0\r\n$/,
    );
    const statuses: number[] = [];
    protocol.parser((status) => statuses.push(status)).push(Buffer.from('+OK\r\n:1\r\n+OK\r\n:0\r\n'));
    expect(statuses).to.deep.equal([200, 404]);
  });

  it('finds answers wherever they are cut', () => {
    const answers = Buffer.from('+OK\r\n$5\r\nab\r\ne\r\n$-1\r\n-ERR no\r\n$0\r\n\r\n:1\r\n:0\r\n');
    const expected = [200, 200, 404, 500, 200, 200, 404];
    const parse = (...pieces: readonly Buffer[]): number[] => {
      const statuses: number[] = [];
      const parser = new RespAnswerParser((status) => statuses.push(status));
      for (const piece of pieces) parser.push(piece);
      return statuses;
    };
    for (let at = 0; at <= answers.length; at += 1) {
      expect(parse(answers.subarray(0, at), answers.subarray(at)), `cut at ${at}`).to.deep.equal(expected);
    }
    expect(parse(...[...answers].map((byte) => Buffer.of(byte)))).to.deep.equal(expected);
    expect(() => parse(Buffer.from('HTTP/1.1 200 OK\r\n'))).to.throw('expected RESP');
  });
});
