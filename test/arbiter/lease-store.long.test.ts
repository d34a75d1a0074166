import { writeFile } from 'node:fs/promises';
import { setTimeout } from 'node:timers/promises';
import { expect } from 'chai';
import type { Arbiter } from '../../lib/arbiter/arbiter.ts';
import { LeaseStore } from '../../lib/arbiter/stores/lease-store.ts';
import { createRealEnvironment } from '../../lib/env/real-environment.ts';
import { ARBITER_TLS_ADVICE } from '../../lib/daemon/arbiter/configured-arbiter.ts';
import { ServiceTransport } from '../../lib/daemon/service-transport.ts';
import { rejectionOf } from '../env/rejection.ts';
import { makeTemporaryDirectory } from '../env/temporary-directory.ts';
import { KubernetesServer } from '../support/kubernetes-server.ts';
import { requires } from '../support/requires.ts';
import { NO_ABORT, WRONG_SECRET, arbiterSuite, closingAfterEach, openWith, swap } from './arbiter-suite.ts';

const LEASES = '/apis/coordination.k8s.io/v1/namespaces/default/leases';
const ON_LEASES = { apiGroups: ['coordination.k8s.io'], resources: ['leases'] };

describe('a Kubernetes Lease as the arbiter', () => {
  const closing = closingAfterEach();
  let kubernetes: KubernetesServer;
  let directory: Awaited<ReturnType<typeof makeTemporaryDirectory>>;
  let token: string;
  /** The token of a service account with the role that the manual shows, for the Lease `shop`. */
  let narrowToken: string;

  function open(lease: string, tokenFile = 'token'): Promise<Arbiter> {
    const options = {
      arbiter: `kubernetes://default/${lease}`,
      arbiterCredentialsFile: `${directory.path}/${tokenFile}`,
      arbiterCaFile: kubernetes.caFile,
    };
    return openWith(options, kubernetes.variables);
  }

  before(async function () {
    requires(this, 'kube-apiserver', 'etcd', 'openssl');
    directory = await makeTemporaryDirectory();
    kubernetes = await KubernetesServer.start();
    narrowToken = await kubernetes.addServiceAccount('narrow', [
      { ...ON_LEASES, verbs: ['create'] },
      { ...ON_LEASES, verbs: ['get', 'update'], resourceNames: ['shop', 'shop.probe'] },
    ]);
    token = await kubernetes.addServiceAccount('wide', [
      { ...ON_LEASES, verbs: ['create', 'get', 'update'] },
    ]);
    await writeFile(`${directory.path}/token`, token);
    await writeFile(`${directory.path}/narrow`, narrowToken);
    await writeFile(`${directory.path}/wrong`, WRONG_SECRET);
    // The API server applies new roles a moment after it has stored them.
    const arbiter = await closing(open('ready'));
    while ((await arbiter.read(NO_ABORT).catch(() => 'refused')) === 'refused') await setTimeout(50);
  });
  after(async () => {
    await kubernetes?.close();
    await directory?.remove();
  });

  arbiterSuite({
    open,
    remove: (name) => kubernetes.request('DELETE', `${LEASES}/${name}`),
    intruder: { open: (name) => open(name, 'wrong'), refusal: /answered 401: Unauthorized/ },
  });

  it('works with the role of the manual, and names the permissions for another Lease', async () => {
    const arbiter = await closing(open('shop', 'narrow'));
    await arbiter.verify(NO_ABORT);
    await swap(arbiter, await swap(arbiter, null, 'first'), 'second');
    const error = await rejectionOf((await closing(open('other', 'narrow'))).verify(NO_ABORT));
    expect(error.message).to.match(/403: .*"other.probe" is forbidden.*needs get, create and update/);
  });

  it('uses a token that has replaced the one in its file', async () => {
    await writeFile(`${directory.path}/rotated`, WRONG_SECRET);
    const arbiter = await closing(open('rotated', 'rotated'));
    await rejectionOf(arbiter.read(NO_ABORT));
    await writeFile(`${directory.path}/rotated`, token);
    expect(await arbiter.read(NO_ABORT)).to.equal(null);
  });

  it('uses a Lease that an operator has created, and keeps the labels that others set', async () => {
    await kubernetes.request('POST', LEASES, { metadata: { name: 'prepared', labels: { team: 'shop' } } });
    const arbiter = await closing(open('prepared'));
    expect(await arbiter.read(NO_ABORT)).to.equal(null);
    const version = await swap(arbiter, null, 'first');
    await kubernetes.request('PATCH', `${LEASES}/prepared`, { metadata: { labels: { tier: 'data' } } });
    await swap(arbiter, version, 'second');
    const lease = await kubernetes.request('GET', `${LEASES}/prepared`);
    expect(lease).to.have.deep.nested.property('metadata.labels', { team: 'shop', tier: 'data' });
  });

  it('does not create a Lease anew that is deleted between the read and the write of a swap', async () => {
    const files = {
      caFile: kubernetes.caFile,
      certFile: undefined,
      keyFile: undefined,
      clientCaFile: undefined,
    };
    const transport = new ServiceTransport(createRealEnvironment(), files, ARBITER_TLS_ADVICE, {});
    const store = new LeaseStore({
      transport,
      origin: kubernetes.origin,
      namespace: 'default',
      token: async () => token,
    });
    try {
      await store.put('deleted', 'first', null, NO_ABORT);
      const { tag } = (await store.get('deleted', NO_ABORT))!;
      await kubernetes.request('DELETE', `${LEASES}/deleted`);
      expect(await store.put('deleted', 'second', tag, NO_ABORT)).to.equal(false);
      expect(await store.get('deleted', NO_ABORT)).to.equal(null);
    } finally {
      await transport.close();
    }
  });
});
