import { posix } from 'node:path';
import { expect } from 'chai';
import { readConsoleFiles } from '../../lib/env/console-files.ts';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';

describe('the files of the console', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  before(async () => {
    cluster = await TestCluster.create();
    node = await cluster.start('primary');
  });
  after(() => cluster.dispose());

  it('are the answer to GET / only where HTML is preferred', async () => {
    const answers = await Promise.all(
      ['text/html,*/*;q=0.8', '*/*', 'application/json', 'text/html;q=0'].map((accept) =>
        node.request('GET', '/', { headers: { accept } }),
      ),
    );
    expect(answers.map(({ headers }) => headers['content-type']!.split(';')[0])).to.deep.equal([
      'text/html',
      'text/plain',
      'text/plain',
      'text/plain',
    ]);
    expect(answers[0]!.headers['content-security-policy'])
      .to.contain("default-src 'none'")
      .and.not.contain('unsafe');
  });

  it('import only files of the console, also where an import spans several lines', async () => {
    const files = await readConsoleFiles();
    const imported = [...files].flatMap(([name, text]) =>
      name === 'uplot.js'
        ? []
        : [...text.matchAll(/^[^*\n]*\bfrom '(.+)';?$/gm)].map(([, path]) => posix.join(name, '..', path!)),
    );
    expect(imported.length).to.be.greaterThan(20);
    expect(imported.filter((path) => !files.has(path))).to.deep.equal([]);
  });

  it('are those that the page imports, and no others', async () => {
    expect([...(await readConsoleFiles()).keys()])
      .to.include('client/client.js')
      .and.not.include('node/node-api.js');
    const answers = await Promise.all(
      ['console/main.js', 'cli/main.js', '..%2fpackage.json'].map((name) =>
        node.request('GET', `/console/${name}`),
      ),
    );
    expect(answers.map(({ status }) => status)).to.deep.equal([200, 404, 404]);
  });
});
