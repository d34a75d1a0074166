/** The commands of docs/operate/containers.md, under a Docker engine. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { Redis } from 'ioredis';
import { PROJECT } from '../package/user-machine.ts';
import { containerBase } from './images/images.ts';
import type { Guest } from './rig/guest.ts';
import { BUCKET_FLAGS, Lab } from './rig/lab.ts';
import { Pair } from './rig/pair.ts';
import { waitUntil } from './rig/wait-until.ts';

const NODES = ['node1', 'node2'];
const PRINT_LOGS =
  'docker ps --all; for id in $(docker ps --all --quiet); do docker logs --tail 30 $id 2>&1; done';

describe('Docker', () => {
  let lab: Lab;
  let host: Guest;

  before('build the image', async () => {
    lab = await Lab.open();
    const extraDisk = join(await containerBase(), 'base.tar');
    host = await lab.addGuest('10.0.0.1', { processors: 2, memoryMib: 4_096, extraDisk });
    await lab.type(
      `cd '${PROJECT}' && tar -cf ~/checkout.tar --exclude=node_modules --exclude=.git --exclude=./test .`,
    );
    await host.receive('checkout.tar');
    await host.run('mkdir checkout && tar -xf checkout.tar -C checkout');
    await host.run('systemctl enable --now docker && docker import - node:24-bookworm-slim </dev/vdc');
    await host.run('cd checkout && docker build -f config/docker/Dockerfile -t shiplog .');
  });
  afterEach(function () {
    return lab.explainFailure(this.currentTest, PRINT_LOGS);
  });
  after(() => lab.close());

  it('runs a command of the image', async () => {
    expect(await host.run('docker run --rm shiplog token new')).to.match(/^client-write \S+/m);
  });

  describe('with the Compose file', () => {
    const compose = (args: string) => host.run(`cd checkout/config/docker && docker compose ${args}`);
    let ports: AsyncDisposable;
    let pair: Pair<string>;

    before(async () => {
      ports = await host.forward(4455, 4466, 6379);
      await compose('up --build --wait');
      const tokenFile = join(lab.home, 'compose.token');
      writeFileSync(
        tokenFile,
        await compose("exec -T node1 sed -n 's/^client-write //p' /etc/shiplog/tokens"),
      );
      pair = new Pair(NODES, { urls: ['http://127.0.0.1:4455', 'http://127.0.0.1:4466'], tokenFile });
    });
    after(async () => {
      await ports[Symbol.asyncDispose]();
      await compose('--profile redis down --volumes');
    });

    it('shows the status inside a container', async () => {
      await pair.untilReady();
      expect(await compose('exec -T node1 shiplog status')).to.include('node2');
    });

    it('fails over when the primary is killed, and takes it back as a replica', () =>
      pair.underWrites(async ({ primary }, writer) => {
        await compose(`kill ${primary}`);
        await writer.untilMoreWrites();
        await compose(`start ${primary}`);
        expect(await pair.untilReady()).to.include({ replica: primary });
      }));

    it('serves Redis clients', async () => {
      await compose('--profile redis up --wait --no-deps redis');
      const redis = new Redis({
        host: '127.0.0.1',
        password: await compose('exec -T redis cat /etc/shiplog/redis-password'),
      });
      try {
        await redis.set('color', 'blue');
        expect(await redis.get('color')).to.equal('blue');
      } finally {
        redis.disconnect();
      }
    });
  });

  describe('with the folders of `shiplog init`', () => {
    const healthOf = (name: string) => host.run(`docker inspect --format '{{.State.Health.Status}}' ${name}`);
    let pair: Pair<string>;

    before(async () => {
      // One machine plays both, so the second node gets another port.
      const addresses = ['10.0.0.1:4455', '10.0.0.1:4466'];
      await lab.type(`bin/shiplog init ${addresses.join(' ')} --listen 0.0.0.0 ${BUCKET_FLAGS}`);
      for (const [index, name] of NODES.entries()) {
        const port = addresses[index]!.split(':')[1];
        await host.receive(`shiplog-cluster/${name}`);
        await host.run(`chown -R 10001:10001 ${name}`);
        await host.run(`docker run -d --name ${name} --restart unless-stopped --stop-timeout 25 \
          -p 10.0.0.1:${port}:${port} -e SHIPLOG_PORT=${port} -v ${name}:/var/lib/shiplog -v "$PWD/${name}":/etc/shiplog:ro \
          shiplog serve --config /etc/shiplog/${name}.json`);
      }
      pair = new Pair(NODES, lab.clientAccess());
    });

    it('passes the health check over TLS', () =>
      pair.underWrites(async () => {
        for (const name of NODES) await waitUntil(async () => (await healthOf(name)) === 'healthy');
      }));

    it('starts both nodes by itself after a power cut, with all writes', async () => {
      await host.pullPlug();
      await host.powerOn();
      await pair.untilReady();
      await pair.expectAllWrites();
    });

    it('passes `docker stop` on to the primary, which hands over', async () => {
      const { primary, replica } = await pair.untilReady();
      await host.run(`docker stop ${primary}`);
      // The power cut may have torn a line of the container's log, and `docker logs` ends at such a line.
      const log = await host.run(`cat "$(docker inspect --format '{{.LogPath}}' ${primary})"`);
      expect(log).to.include('handing over before the stop');
      await waitUntil(async () => (await pair.statusOf(replica)).role === 'primary');
    });
  });
});
