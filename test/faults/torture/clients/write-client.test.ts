import { expect } from 'chai';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { type AddressInfo, type Server, createServer as createTcpServer } from 'node:net';

import { at } from '../../histories/small-records.ts';
import { WriteClient, outcomeOfStatus } from './write-client.ts';

describe('WriteClient', () => {
  const servers: Server[] = [];
  const clients: WriteClient[] = [];

  afterEach(async () => {
    for (const client of clients.splice(0)) client.close();
    await Promise.all(servers.splice(0).map((server) => new Promise((resolve) => server.close(resolve))));
  });

  it('calls a 200 acknowledged and takes the position of the write from it', async () => {
    const client = await clientOf(
      createServer((_request, response) => response.setHeader('ETag', '"1.c04d-42"').end('OK')),
    );
    expect(await client.write('k', 'v')).to.deep.equal({
      outcome: 'ok',
      position: at('1.c04d-42'),
      status: 200,
    });
  });

  it('calls a 200 acknowledged although the connection breaks in its body', async () => {
    const server = createTcpServer((socket) => {
      socket.on('error', () => {});
      socket.once('data', () => socket.end('HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nO'));
    });
    const client = await clientOf(server);
    expect((await client.write('k', 'v')).outcome).to.equal('ok');
  });

  it('calls refusals and a connection that was never made failed', async () => {
    expect([400, 409, 413, 503, 507].map((status) => outcomeOfStatus(status, false))).to.deep.equal(
      Array(5).fill('failed'),
    );
    const server = createTcpServer();
    const client = await clientOf(server);
    await new Promise((resolve) => server.close(resolve));
    expect((await client.write('k', 'v')).outcome).to.equal('failed');
  });

  it('calls a delete of a key that is not there not-found', () => {
    expect(outcomeOfStatus(404, true)).to.equal('not-found');
    expect(outcomeOfStatus(404, false)).to.equal('failed');
  });

  it('calls the position lost of a write that was carried out and then lost to a failover', () => {
    expect(outcomeOfStatus(410, true)).to.equal('position-lost');
  });

  it('calls a connection that breaks after sending, and answers that do not know either, unknown', async () => {
    const client = await clientOf(createTcpServer((socket) => socket.once('data', () => socket.destroy())));
    expect((await client.write('k', 'v')).outcome).to.equal('unknown');
    expect([500, 502, 504].map((status) => outcomeOfStatus(status, false))).to.deep.equal(
      Array(3).fill('unknown'),
    );
  });

  it('keeps its connection, and takes another one where the node has left or says that it will', async () => {
    const connections: number[] = [];
    const closed: Promise<unknown>[] = [];
    const server = createTcpServer((socket) => {
      const index = connections.push(0) - 1;
      socket.on('error', () => {});
      socket.on('data', () => {
        connections[index]! += 1;
        if (index === 1) socket.write('HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n');
        else socket.write('HTTP/1.1 503 Busy\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nno\r\n0\r\n\r\n');
        if (index === 0 && connections[index] === 2) closed.push(once(socket.end(), 'close'));
      });
    });
    const client = await clientOf(server);
    const statuses: (number | undefined)[] = [];
    for (let count = 0; count < 4; count += 1) {
      statuses.push((await client.write('k', 'v')).status);
      // By then the client has seen the end, too.
      await Promise.all(closed);
    }
    expect(statuses).to.deep.equal([503, 503, 200, 503]);
    expect(connections).to.deep.equal([2, 1, 1]);
  });

  it('lets requests wait for a connection', async () => {
    let open = 0;
    const client = await clientOf(
      createServer((_request, response) => response.end('OK')).on('connection', () => (open += 1)),
    );
    const answers = await Promise.all(Array.from({ length: 5 }, () => client.write('k', 'v')));
    expect(answers.map(({ outcome }) => outcome)).to.deep.equal(Array(5).fill('ok'));
    expect(open).to.equal(1);
  });

  it('refuses to read from a node that does not say what it has', async () => {
    const client = await clientOf(createServer((_request, response) => response.writeHead(503).end()));
    const error = await client.read('k').catch((reason: Error) => reason);
    expect(error).to.be.instanceOf(Error).with.property('message').that.includes('answered 503');
  });

  async function clientOf(server: Server): Promise<WriteClient> {
    server.listen(0, '127.0.0.1');
    await once(server, 'listening');
    if (!servers.includes(server)) servers.push(server);
    const client = new WriteClient(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, 1);
    clients.push(client);
    return client;
  }
});
