import { expect } from 'chai';
import { checkOutput } from '../../../lib/cli/files/output-file.ts';

describe('the file for an export or a backup', () => {
  it('is no URL, and the refusal says how to copy keys to a node', async () => {
    const refusal = await checkOutput('http://127.0.0.1:4455', 'export', {}).catch(String);
    expect(refusal).to.include('not to a URL').and.to.include('shiplog import - --url');
  });
});
