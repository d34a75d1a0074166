import { expect } from 'chai';
import { once } from 'node:events';
import { type AddressInfo, Server, connect, createServer } from 'node:net';
import { restore, stub } from 'sinon';
import { isShiplogError } from '../../lib/base/errors.ts';
import { SILENT_LOGGER } from '../../lib/env/observe/logger.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import { findPort } from '../../lib/daemon/find-port.ts';

const HOST = '127.0.0.1';
const find = (port: number, host = HOST): Promise<number> =>
  findPort({ host, port, clock: new RealClock(), logger: SILENT_LOGGER });

describe('findPort', () => {
  afterEach(() => restore());

  it('finds a free port for port 0, and returns a given free port unchanged', async () => {
    const port = await find(0);
    expect(port).to.be.above(0);
    expect(await find(port)).to.equal(port);
  });

  it('refuses a taken port, and an address that this machine does not have', async () => {
    const server = createServer().listen(0, HOST);
    await once(server, 'listening');
    const { port } = server.address() as AddressInfo;
    expect(isShiplogError(await find(port).catch((error: unknown) => error), 'port-in-use')).to.equal(true);
    server.close();
    const refusal = await find(port, '192.0.2.1').catch((error: unknown) => error);
    expect(isShiplogError(refusal, 'no-such-address')).to.equal(true);
    expect(String(refusal)).to.include('192.0.2.1').and.not.include('port 0');
  });

  it('refuses a client that connects during the check, instead of cutting it off', async () => {
    const port = await find(0);
    const outcomes: Promise<string | undefined>[] = [];
    const listen = stub(Server.prototype, 'listen').callsFake(function (this: Server, ...options: unknown[]) {
      (listen.wrappedMethod as (...args: unknown[]) => unknown).apply(this, options);
      outcomes.push(connectTo(port));
      return this;
    });
    await find(port);
    expect(await Promise.all(outcomes)).to.deep.equal(['ECONNREFUSED']);
  });
});

/** @returns undefined where it was let in, else why not. */
function connectTo(port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect(port, HOST, () => resolve(undefined));
    socket.on('error', (error: NodeJS.ErrnoException) => resolve(error.code));
  });
}
