/** Long lines are looked at before they are parsed: see `parseJsonObject`. */
import { expect } from 'chai';

import { isShiplogError } from '../../lib/base/errors.ts';
import { ImportLines } from '../../lib/services/import/import-lines.ts';

function codeOf(line: string): string {
  try {
    new ImportLines(0).take(Buffer.from(line));
    return 'taken';
  } catch (error) {
    return isShiplogError(error) ? error.code : String(error);
  }
}

describe('the shape of a long line', () => {
  it('has no numbers or whitespace long enough to block the event loop', () => {
    expect(codeOf(`{"key":${'1'.repeat(100_000)}}`)).to.equal('bad-json');
    expect(codeOf(`{"key":"k",${' '.repeat(100_000)}"value":""}`)).to.equal('bad-json');
    expect(codeOf(`{"key":"k",${' '.repeat(1_000)}"value":"${'v'.repeat(100_000)}"}`)).to.equal('taken');
  });

  it('is not found in its strings, wherever their quotes and backslashes stand', () => {
    for (let length = 0; length < 140; length += 1) {
      for (const special of ['"', '\\', '\\"', '"\\', '\\\\"[{']) {
        const value = `${'v'.repeat(length)}${special}${'[{,'.repeat(2_000)}${special}`;
        expect(codeOf(JSON.stringify({ key: 'k', value })), `${length} before ${special}`).to.equal('taken');
      }
    }
  });
});
