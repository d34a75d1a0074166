import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { eventually } from '../../support/cluster.ts';
import { freePort } from '../../support/free-port.ts';
import { LAUNCHER } from '../../support/program.ts';
import { requires } from '../../support/requires.ts';

/** Node has no datagram sockets of this kind. This one takes what fits its queue, and reads nothing. */
const DEAF_SOCKET = `
import socket, sys, time
path = sys.argv[1]
deaf = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM); deaf.bind(path)
other = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM); other.setblocking(False); other.connect(path)
try:
  while True: other.send(b'X=1')
except BlockingIOError: print('full', flush=True)
time.sleep(60)
`;

describe('a node under a systemd that reads no messages for a while', function () {
  let directory: string;
  const children: ChildProcess[] = [];

  beforeEach(async function () {
    requires(this, 'python3');
    directory = await mkdtemp(join(tmpdir(), 'shiplog-deaf-'));
  });
  afterEach(async () => {
    for (const child of children.splice(0)) child.kill('SIGKILL');
    await rm(directory, { recursive: true, force: true });
  });

  it('stops cleanly when it is asked to', async () => {
    const socket = join(directory, 'notify');
    const deaf = spawn('python3', ['-c', DEAF_SOCKET, socket], { stdio: ['ignore', 'pipe', 'inherit'] });
    children.push(deaf);
    await once(deaf.stdout, 'data');
    const port = await freePort();
    const node = spawn(LAUNCHER, ['serve', '--data-dir', join(directory, 'data'), '--port', String(port)], {
      env: { ...process.env, NOTIFY_SOCKET: socket },
      stdio: 'ignore',
    });
    children.push(node);
    await eventually(
      async () =>
        fetch(`http://127.0.0.1:${port}/healthz`).then(
          (answer) => answer.ok,
          () => false,
        ),
      60_000,
    );
    await new Promise((resolve) => setTimeout(resolve, 300));
    const deadline = setTimeout(() => node.kill('SIGKILL'), 15_000);
    node.kill('SIGTERM');
    const [code] = await once(node, 'exit');
    clearTimeout(deadline);
    expect(code).to.equal(0);
  });
});
