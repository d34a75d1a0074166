/** The chart's certificate through upgrades and renewals, at a real API server that runs no pods. */
import { execFile, execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { shiplog } from '../../cli/shiplog-process.ts';
import { KubernetesServer } from '../../support/kubernetes-server.ts';
import { isInHistory } from '../../support/previous-version.ts';
import { requires, skipNaming } from '../../support/requires.ts';
import type { KeyValues } from './cluster/api-objects.ts';

const PROJECT = join(import.meta.dirname, '../../..');
const CHART = 'config/helm/shiplog';
/** This release's chart does not keep the key of its CA. */
const KEYLESS_RELEASE = { version: '2.0.0', commit: 'a5b3fede' };
const OBJECTS = '/api/v1/namespaces/default';
const POD = 'shiplog-0.shiplog-headless';

describe("the chart's certificate, after an install of 2.0.0", function () {
  this.bail(true);
  let api: KubernetesServer;
  let directory: string;
  let first: Record<string, string>;

  async function upgrade(chart: string, ...flags: readonly string[]): Promise<string> {
    const env = { PATH: process.env['PATH'], HOME: directory, KUBECONFIG: api.kubeconfigFile };
    const words = ['upgrade', '--install', 'shiplog', chart, ...flags];
    return (await promisify(execFile)('helm', words, { env, cwd: PROJECT })).stdout;
  }

  async function secret(name = 'shiplog-tls'): Promise<Record<string, string>> {
    const { data } = await api.request<KeyValues>('GET', `${OBJECTS}/secrets/${name}`);
    return Object.fromEntries(Object.entries(data).map(([key, base64]) => [key, atob(base64)]));
  }

  /** Returns the certificate, which has to be one of the CA that the chart keeps. */
  async function certificate(): Promise<X509Certificate> {
    const [files, ca] = [await secret(), (await secret('shiplog-tls-ca'))['ca.pem']!];
    const own = new X509Certificate(files['tls.crt']!);
    expect(files['ca.crt']).to.include(ca);
    expect(own.verify(new X509Certificate(ca).publicKey)).to.equal(true);
    return own;
  }

  /** Runs the CronJob's command, with its service account and the files of its volume. */
  async function renew(days?: number): Promise<void> {
    const job = await api.request('GET', '/apis/batch/v1/namespaces/default/cronjobs/shiplog-renew-tls');
    const args = JSON.parse(/"args":(\[.*?\])/.exec(JSON.stringify(job))![1]!) as string[];
    const path = `${OBJECTS}/serviceaccounts/shiplog-renew-tls/token`;
    const { status } = await api.request<{ status: { token: string } }>('POST', path, {});
    const files = { ...(await secret('shiplog-tls-ca')), 'tls.key': first['tls.key']!, token: status.token };
    for (const [name, text] of Object.entries(files)) writeFileSync(join(directory, name), text);
    const words = args.map((word) =>
      word
        .replace('https://kubernetes.default.svc', api.origin)
        .replace('/etc/shiplog', directory)
        .replace(/(?<=--days=)\d+/, (own) => String(days ?? own)),
    );
    const { code, stderr } = await shiplog(words, {
      variables: { SHIPLOG_CA_FILE: api.caFile },
    });
    expect(code, stderr).to.equal(0);
  }

  before(async function () {
    requires(this, 'helm', 'kube-apiserver', 'etcd', 'openssl');
    if (!isInHistory(KEYLESS_RELEASE)) skipNaming(this, 'the history lacks release 2.0.0');
    directory = mkdtempSync(join(tmpdir(), 'shiplog-chart-'));
    const input = execFileSync('git', ['archive', KEYLESS_RELEASE.commit, CHART], { cwd: PROJECT });
    execFileSync('tar', ['-x'], { cwd: directory, input });
    api = await KubernetesServer.start();
    await upgrade(join(directory, CHART));
    first = await secret();
  });
  after(async () => {
    await api?.close();
    if (directory !== undefined) rmSync(directory, { recursive: true });
  });

  it('stays for the clients of the old CA, while ca.crt gets the new CA too', async () => {
    expect(await upgrade(CHART, '--reuse-values')).to.include('tls.replaceCa=true');
    await renew();
    const files = await secret();
    expect(files['tls.crt']).to.equal(first['tls.crt']);
    expect(files['ca.crt']).to.equal((await secret('shiplog-tls-ca'))['ca.pem']! + first['ca.crt']!);
  });

  it('gets all names with tls.replaceCa, and then stays as it is', async () => {
    await upgrade(CHART, '--set=tls.replaceCa=true');
    expect((await certificate()).checkHost(POD)).to.equal(POD);
    const files = await secret();
    expect(await upgrade(CHART, '--set=tls.replaceCa=false')).to.not.include('earlier CA');
    await renew();
    expect(await secret()).to.deep.equal(files);
  });

  it('is renewed for the same names after half of its time', async () => {
    const old = await certificate();
    await renew(1_700);
    const renewed = await certificate();
    expect(renewed.validToDate).to.be.above(old.validToDate);
    expect(renewed.subjectAltName).to.equal(old.subjectAltName);
  });

  it('gets the names that a later upgrade adds', async () => {
    await upgrade(CHART, '--set=replicas=4,allowedHosts={shop.example.com}');
    for (const host of ['shiplog-3.shiplog-headless', 'shop.example.com']) {
      expect((await certificate()).checkHost(host)).to.equal(host);
    }
  });
});
