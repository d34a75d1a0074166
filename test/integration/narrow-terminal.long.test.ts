import { execFile } from 'node:child_process';
import { promisify, stripVTControlCharacters } from 'node:util';
import { expect } from 'chai';
import { type NodeProcess, TestCluster } from '../support/cluster.ts';
import { freePort } from '../support/free-port.ts';
import { LAUNCHER } from '../support/program.ts';
import { requires } from '../support/requires.ts';

describe('on a terminal of 80 columns', () => {
  let cluster: TestCluster | undefined;
  let primary: NodeProcess;
  let replica: NodeProcess;
  before(async function () {
    requires(this, 'script');
    cluster = await TestCluster.create();
    [primary, replica] = await cluster.startPair();
    await primary.set('long', 'v'.repeat(500));
  });
  after(() => cluster?.dispose());

  /**
   * The lines of standard output.
   * @param endAt Ctrl-C is pressed when this text has come.
   */
  async function type(words: string, { url = primary.url, endAt = '\0' } = {}): Promise<string> {
    const typing = promisify(execFile)(
      'script',
      ['-qc', `stty cols 80 -echo; exec '${LAUNCHER}' ${words} 2>/dev/null`, '/dev/null'],
      { env: { ...process.env, TERM: 'xterm', SHIPLOG_URL: url } },
    );
    typing.child.stdout!.on(
      'data',
      (text: string) => text.includes(endAt) && typing.child.stdin!.write('\u0003'),
    );
    const lines = stripVTControlCharacters((await typing).stdout).split('\r\n');
    expect(lines.filter((line) => line.length > 80)).to.deep.equal([]);
    return lines.join('\n');
  }

  it('tables leave out what matters least', async () => {
    expect(await type('status'))
      .to.contain(replica.url)
      .and.contain('lag')
      .and.not.contain('durable');
    expect(await type(`promote ${replica.url} --dry-run`))
      .to.contain('against the target')
      .and.not.contain('…');
    expect(await type(`verify ${primary.url} ${replica.url}`))
      .to.contain(replica.url)
      .and.contain('sha256');
    expect(await type('status --watch', { endAt: '┘' }))
      .to.contain('lag over time')
      .and.not.contain('…');
  });

  it('a watch cuts long values', async () => {
    expect(await type('watch --initial', { endAt: 'long' })).to.match(/^set +long +v+…$/m);
  });

  it('shiplog alone says how the cluster is, and what to try', async () => {
    expect(await type(''))
      .to.contain('following')
      .and.contain('shiplog set greeting hello');
    expect(await type('', { url: `http://127.0.0.1:${await freePort()}` }))
      .to.contain('No node answers')
      .and.contain('npm start');
  });
});
