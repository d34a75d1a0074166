import { execFileSync } from 'node:child_process';
import { expect } from 'chai';
import { type BulkChange, bulkChangeFields } from '../../../lib/env/observe/bulk-change.ts';
import { rangeOfKey } from '../../../lib/protocol/key-range.ts';
import { requires } from '../../support/requires.ts';

describe('the undo in the log of a bulk change', () => {
  const fieldsOf = (range: BulkChange['range'], keys: number): ReturnType<typeof bulkChangeFields> =>
    bulkChangeFields({ range, keys, positionBefore: '1.c04d-3', position: '1.c04d-9' });

  it('selects what the change selected', () => {
    for (const [range, selection] of [
      [{}, '--all'],
      [{ prefix: '' }, '--all'],
      [{ prefix: 'shop/old/' }, '--prefix shop/old/'],
      [{ prefix: '用户:' }, "--prefix '用户:'"],
      [{ prefix: 'cache/img' }, '--prefix cache/img'],
      [{ from: 'a/', before: 'b/' }, '--from-key a/ --before-key b/'],
    ] as const) {
      expect(fieldsOf(range, 2)['undo']).to.equal(`shiplog undo ${selection} --to 1.c04d-3 --until 1.c04d-9`);
    }
  });

  it('neither shows nor widens a selection that may be a secret', () => {
    for (const [range, keys, selection] of [
      [{ prefix: 'session/secret' }, 1, '--prefix PREFIX'],
      [{ prefix: 'session/secret-of-many-characters/' }, 2, '--prefix PREFIX'],
      [{ from: 'session/secret', before: 'session/secrets' }, 2, '--from-key FROM --before-key BEFORE'],
      [rangeOfKey('session/secret'), 1, '--key KEY'],
    ] as const) {
      const fields = fieldsOf(range, keys);
      expect(fields['undo']).to.include(`undo ${selection} --to`);
      expect(JSON.stringify(fields)).not.to.include('secret');
    }
  });

  it('does not select the shorter prefix at which a shell would cut a NUL', () => {
    expect(fieldsOf({ prefix: 'a/\0/' }, 2)['undo']).to.include('undo --prefix PREFIX --to');
  });

  it('does not cover all later writes if the end of the change is unknown', () => {
    expect(bulkChangeFields({ range: { prefix: 'a/' }, positionBefore: '1.c04d-3' })['undo']).to.equal(
      'shiplog undo --prefix a/ --to 1.c04d-3 --until END',
    );
  });

  it('keeps a prefix as text, also if it is pasted with the escapes of the log', function () {
    requires(this, 'linux');
    const prefix = "a';echo b;'/";
    const { undo } = fieldsOf({ prefix }, 2);
    const run = (command: string): string =>
      execFileSync('bash', ['-c', `shiplog() { printf '%s' "$# $3"; }; ${command}`], { encoding: 'utf8' });
    expect(run(String(undo))).to.equal(`7 ${prefix}`);
    expect(run(JSON.stringify(undo).slice(1, -1))).to.equal(String.raw`7 a\x27;echo b;\x27/`);
  });

  it('is missing if no key has changed', () => {
    expect(fieldsOf({ prefix: 'a/' }, 0)['undo']).to.equal(undefined);
  });
});
