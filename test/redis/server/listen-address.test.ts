import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { expect } from 'chai';
import { listenAt } from '../../../lib/redis/server/listen-address.ts';
import { requires } from '../../support/requires.ts';

const MODULE = new URL('../../../lib/redis/server/listen-address.ts', import.meta.url).href;

/** For a listening socket, `ss` shows the backlog in its column Send-Q. */
function backlogOf(port: number): number {
  const line = execFileSync('ss', ['-Hltn', `sport = :${port}`], { encoding: 'utf8' });
  return Number(line.split(/\s+/)[2]);
}

describe("the backlog of a gateway's socket", () => {
  let systemMax: number;

  before(function () {
    requires(this, 'ss');
    systemMax = Number(readFileSync('/proc/sys/net/core/somaxconn', 'utf8'));
  });

  it("stays at the system's limit on an inherited socket", async () => {
    await using holder = createServer();
    await once(holder.listen({ host: '127.0.0.1', port: 0, backlog: systemMax }), 'listening');
    const { fd } = Reflect.get(holder, '_handle') as { fd: number };
    const program = `
      const { listenAt } = await import(${JSON.stringify(MODULE)});
      await listenAt((await import('node:net')).createServer(), { fd: 3 });
      process.exit(0);`;
    const child = spawn(process.execPath, ['--input-type=module', '-e', program], {
      stdio: ['ignore', 'ignore', 'inherit', fd],
    });
    expect(await once(child, 'exit')).to.deep.equal([0, null]);
    expect(backlogOf((holder.address() as AddressInfo).port)).to.equal(systemMax);
  });

  it("is the system's limit on a port of its own", async () => {
    await using server = createServer();
    await listenAt(server, { host: '127.0.0.1', port: 0 });
    expect(backlogOf((server.address() as AddressInfo).port)).to.equal(systemMax);
  });
});
