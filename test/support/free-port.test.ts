import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { restore, stub } from 'sinon';

import { freePort } from './free-port.ts';

/** Two processes draw this random number first, so that both try the same port. */
const SAME_CHOICE = 0.5;

async function portOfAnotherProcess(): Promise<number> {
  const program = `
    import { freePort } from ${JSON.stringify(import.meta.resolve('./free-port.ts'))};
    const choices = [${SAME_CHOICE}];
    const { random } = Math;
    Math.random = () => choices.pop() ?? random();
    console.log(await freePort());`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program]);
  return Number(stdout);
}

describe('freePort', () => {
  afterEach(() => restore());

  it('gives a port that a server can listen on', async () => {
    const server = createServer().listen(await freePort(), '127.0.0.1');
    await once(server, 'listening');
    await once(server.close(), 'close');
  });

  it('does not give another process the same port, although nobody listens there', async () => {
    stub(Math, 'random').callThrough().onFirstCall().returns(SAME_CHOICE);
    const port = await freePort();
    expect(await portOfAnotherProcess())
      .to.be.above(0)
      .and.not.equal(port);
  });
});
