import { expect } from 'chai';
import { parseUrlList } from '../../../lib/cli/arguments/common-options.ts';

describe('the URL of a node on the command line', () => {
  it('is refused if it is only a port', () => {
    for (const text of ['4466', 'http://4466', 'localhost:4455,4466', 'https://db1:4455,4466']) {
      expect(() => parseUrlList(text), text).to.throw(
        'Expected a host before the port, like 127.0.0.1:4466.',
      );
    }
  });

  it('needs neither a scheme nor a port', () => {
    expect(parseUrlList('127.0.0.1:4466,10.0.0.1,db1')).to.equal(
      'http://127.0.0.1:4466,http://10.0.0.1,http://db1',
    );
  });
});
