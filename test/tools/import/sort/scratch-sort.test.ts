import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { ScratchError, ScratchSort } from '../../../../lib/tools/import/sort/scratch-sort.ts';
import { rejectionOf } from '../../../env/rejection.ts';

describe('the sort of a command', () => {
  let directory: string;

  beforeEach(() => {
    directory = mkdtempSync(join(tmpdir(), 'shiplog-test-'));
  });
  afterEach(() => rmSync(directory, { recursive: true }));

  it('has nothing in its directory, so that even a killed process leaves nothing behind', async () => {
    await using sort = new ScratchSort({ directory });
    sort.add('a');
    await sort.spill();
    expect(readdirSync(directory)).to.deep.equal([]);
  });

  it('keeps its records if its directory is unusable', async () => {
    await using sort = new ScratchSort({ directory: join(directory, 'missing') });
    for (const key of 'ba') sort.add(key);
    const error = await rejectionOf(sort.spill());
    expect(error).to.be.instanceOf(ScratchError);
    expect(String(error)).to.match(/missing: .*ENOENT.*--scratch-dir/);
    expect((await sort.sorted().next()).value!.map(({ key }) => key)).to.deep.equal(['a', 'b']);
  });
});
