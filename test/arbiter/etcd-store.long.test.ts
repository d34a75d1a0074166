import { copyFile, writeFile } from 'node:fs/promises';
import { expect } from 'chai';
import { rejectionOf } from '../env/rejection.ts';
import { makeTemporaryDirectory } from '../env/temporary-directory.ts';
import { EtcdServer } from '../support/etcd-server.ts';
import { requires } from '../support/requires.ts';
import { TestCa } from '../support/test-ca.ts';
import { NO_ABORT, WRONG_SECRET, arbiterSuite, closingAfterEach, openWith, swap } from './arbiter-suite.ts';

describe('etcd as the arbiter', () => {
  const closing = closingAfterEach();
  const servers: EtcdServer[] = [];
  let directory: Awaited<ReturnType<typeof makeTemporaryDirectory>> | undefined;

  before(async function () {
    requires(this, 'etcd', 'openssl');
    directory = await makeTemporaryDirectory();
  });
  after(() => directory?.remove());

  describe('with users', () => {
    const USER = { ETCDCTL_USER: 'shiplog:pass:word' };
    let etcd: EtcdServer;

    async function post(path: string, body: object, token = ''): Promise<{ token?: string }> {
      const headers = token === '' ? {} : { authorization: token };
      const response = await fetch(`${etcd.url}/v3/${path}`, {
        method: 'POST',
        headers,
        body: JSON.stringify(body),
      });
      expect(response.status, path).to.equal(200);
      return (await response.json()) as { token?: string };
    }

    async function postAsRoot(path: string, body: object): Promise<unknown> {
      return post(path, body, (await post('auth/authenticate', { name: 'root', password: 'root' })).token);
    }

    before(async () => {
      etcd = await EtcdServer.start();
      for (const [name, password] of Object.entries({ root: 'root', shiplog: 'pass:word' })) {
        await post('auth/user/add', { name, password });
        await post('auth/role/add', { name });
        await post('auth/user/grant', { user: name, role: name });
      }
      const perm = { permType: 'READWRITE', key: btoa('/test-'), range_end: btoa('/test.') };
      await post('auth/role/grant', { name: 'shiplog', perm });
      const readOnly = { permType: 'READ', key: btoa('/read-only'), range_end: btoa('/read-onlz') };
      await post('auth/role/grant', { name: 'shiplog', perm: readOnly });
      await post('auth/enable', {});
    });
    after(() => etcd.close());

    arbiterSuite({
      open: (name) => openWith({ arbiter: etcd.arbiterUrl(name) }, USER),
      remove: (name) => postAsRoot('kv/deleterange', { key: btoa(`/${name}`) }),
      intruder: {
        open: (name) =>
          openWith(
            { arbiter: etcd.arbiterUrl(name) },
            { ETCDCTL_USER: 'shiplog', ETCDCTL_PASSWORD: WRONG_SECRET },
          ),
        refusal: /invalid user ID or password; .* are a part of the password/,
      },
    });

    it('says where the password goes if there is none', async () => {
      const arbiter = await closing(openWith({ arbiter: etcd.arbiterUrl('test-anonymous') }));
      expect((await rejectionOf(arbiter.read(NO_ABORT))).message).to.include('into arbiterCredentialsFile');
    });

    it('fails `verify` if the user may only read', async () => {
      const arbiter = await closing(openWith({ arbiter: etcd.arbiterUrl('read-only') }, USER));
      expect(await arbiter.read(NO_ABORT)).to.equal(null);
      expect((await rejectionOf(arbiter.verify(NO_ABORT))).message).to.include('permission denied');
    });

    it('signs in again with the new password in its file when its token has ended', async () => {
      const arbiterCredentialsFile = `${directory!.path}/user`;
      await postAsRoot('auth/user/add', { name: 'renewed', password: 'old' });
      await postAsRoot('auth/user/grant', { user: 'renewed', role: 'shiplog' });
      await writeFile(arbiterCredentialsFile, 'renewed:old\n');
      const arbiter = await closing(
        openWith({ arbiter: etcd.arbiterUrl('test-renewed'), arbiterCredentialsFile }),
      );
      const version = await swap(arbiter, null, 'first');
      await postAsRoot('auth/user/changepw', { name: 'renewed', password: 'new' });
      expect((await rejectionOf(arbiter.read(NO_ABORT))).message).to.include('invalid user ID or password');
      await writeFile(arbiterCredentialsFile, 'renewed:new\n');
      await swap(arbiter, version, 'second');
    });
  });

  describe('on servers of its own', () => {
    afterEach(() => Promise.all(servers.splice(0).map((server) => server.close())));

    it('demands a trusted certificate, shows its own, and takes a replaced one', async () => {
      const ca = new TestCa(directory!.path);
      const client = ca.issue('client');
      servers.push(await EtcdServer.start({ tls: { ...ca.issue('etcd'), caFile: ca.certFile } }));
      const url = servers[0]!.arbiterUrl();
      const untrusting = await closing(openWith({ arbiter: url }));
      expect((await rejectionOf(untrusting.read(NO_ABORT))).message).to.include('its CA in arbiterCaFile');

      const plain = await closing(openWith({ arbiter: url.replace('+https', '') }));
      expect((await rejectionOf(plain.read(NO_ABORT))).message).to.include('begins with etcd+https://');

      const foreign = new TestCa(directory!.path, 'foreign-ca').issue('foreign');
      const files = {
        arbiterCaFile: ca.certFile,
        arbiterCertFile: foreign.certFile,
        arbiterKeyFile: foreign.keyFile,
      };
      const arbiter = await closing(openWith({ arbiter: url, ...files }));
      expect((await rejectionOf(arbiter.read(NO_ABORT))).message).to.include('name one in arbiterCertFile');
      await copyFile(client.certFile, foreign.certFile);
      await copyFile(client.keyFile, foreign.keyFile);
      await swap(arbiter, null, 'first');

      const variables = {
        ETCDCTL_CACERT: ca.certFile,
        ETCDCTL_CERT: client.certFile,
        ETCDCTL_KEY: client.keyFile,
      };
      const other = await closing(openWith({ arbiter: url }, variables));
      expect(await other.read(NO_ABORT)).to.include({ text: 'first' });
    });

    it('refuses a version from before etcd was wiped, although the revision is the same', async () => {
      servers.push(await EtcdServer.start());
      const arbiter = await closing(openWith({ arbiter: servers[0]!.arbiterUrl() }));
      const wiped = await swap(arbiter, null, 'first');
      await servers[0]!.wipe();
      await swap(arbiter, null, 'second');
      expect(await arbiter.compareAndSwap(wiped, 'third', NO_ABORT)).to.deep.equal({ kind: 'conflict' });
    });

    it('goes on while one member of three is frozen, and reads nothing without a quorum', async () => {
      servers.push(...(await EtcdServer.startCluster([{}, {}, {}])));
      const [first, second] = servers.toSorted((one, other) => (one.address < other.address ? -1 : 1));
      const url = `etcd://${servers.map(({ address }) => address).join(',')}/shop`;
      const arbiter = await closing(openWith({ arbiter: url }));
      const version = await swap(arbiter, null, 'first');

      first!.freeze();
      // If the frozen member was the leader, reads fail until the others have elected a new one.
      while ((await arbiter.read(AbortSignal.timeout(1_000)).catch(() => null)) === null);
      await swap(arbiter, version, 'second');
      await second!.kill();
      await rejectionOf(arbiter.read(AbortSignal.timeout(700)));
    });
  });
});
