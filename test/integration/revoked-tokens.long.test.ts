import { writeFile } from 'node:fs/promises';
import http from 'node:http';
import { expect } from 'chai';
import { type NodeProcess, TestCluster, eventually, pause } from '../support/cluster.ts';

const OLD = 'o'.repeat(40);
const NEW = 'n'.repeat(40);

describe('an access token that is taken away', () => {
  let cluster: TestCluster;
  let node: NodeProcess;
  let next: string;

  beforeEach(async () => {
    cluster = await TestCluster.create();
    const tokenFile = `${cluster.directory}/tokens`;
    await writeFile(tokenFile, `admin ${OLD}\nadmin ${NEW}\n`);
    node = await cluster.start('primary', { 'token-file': tokenFile });
    node.accessToken = NEW;
    const { headers } = await node.request('POST', '/set/a', { body: 'secret' });
    // The position of the next write.
    next = String(headers['shiplog-position']).replace(/\d+$/, (lsn) => String(Number(lsn) + 1));
  });
  afterEach(() => cluster.dispose());

  async function takeAway(): Promise<void> {
    await pause(300);
    await writeFile(`${cluster.directory}/tokens`, `admin ${NEW}\n`);
    await eventually(() => node.stderr.includes('the access tokens changed'));
    await node.request('POST', '/set/b', { body: 'x' });
  }

  it('opens no import any more that waited for a position', async () => {
    const request = http.request(`${node.url}/import?min=${next}&wait=20s`, {
      method: 'POST',
      headers: {
        authorization: `Bearer ${OLD}`,
        'content-type': 'application/x-ndjson',
        'transfer-encoding': 'chunked',
      },
    });
    request.on('error', () => {});
    const ended = new Promise((resolve) => request.once('close', resolve));
    request.write('{"key":"first","value":"1"}\n');
    await takeAway();
    await pause(2_000);
    // Long after the token is gone.
    request.end('{"key":"late","value":"1"}\n');
    request.on('response', (response) => response.resume());
    await ended;
    expect((await node.request('GET', '/get/late')).status).to.equal(404);
  });

  it('opens no export any more that waited for a position', async () => {
    const request = http.get(`${node.url}/export?min=${next}&wait=20s`, {
      headers: { authorization: `Bearer ${OLD}` },
    });
    let text = '';
    request.on('error', () => {});
    request.on('response', (response) =>
      response.on('error', () => {}).on('data', (data: Buffer) => (text += data.toString())),
    );
    const ended = new Promise((resolve) => request.once('close', resolve));
    await takeAway();
    await ended;
    expect(text).to.not.include('secret');
  });

  it('writes nothing any more whose body was still on its way', async () => {
    const request = http.request(`${node.url}/set/late`, {
      method: 'POST',
      headers: { authorization: `Bearer ${OLD}`, 'content-type': 'text/plain', 'content-length': 2 },
    });
    request.on('error', () => {});
    request.on('response', (response) => response.on('error', () => {}).resume());
    const ended = new Promise((resolve) => request.once('close', resolve));
    request.write('a');
    await pause(2_500);
    await takeAway();
    request.end('b');
    await ended;
    expect((await node.request('GET', '/get/late')).status).to.equal(404);
  });
});
