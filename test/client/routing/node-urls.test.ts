import { expect } from 'chai';
import { parseNodeUrls } from '../../../lib/client/routing/node-urls.ts';

describe('parseNodeUrls', () => {
  it('takes a list with commas, or with one URL a line as `init` writes it', () => {
    for (const separator of [',', ' ,\n ', '\n', '\r\n\r\n']) {
      const text = `\nhttps://a:1${separator}https://b:2\n`;
      expect(parseNodeUrls([text], false)).to.deep.equal(['https://a:1', 'https://b:2']);
    }
  });
});
