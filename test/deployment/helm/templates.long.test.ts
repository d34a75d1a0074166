/** What the chart renders for its values. These tests need Helm, but no API server. */
import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { load, loadAll } from 'js-yaml';
import { composeConfig } from '../../../lib/config/load.ts';
import type { Config } from '../../../lib/config/schema.ts';
import { parseTokens } from '../../../lib/config/token-file.ts';
import { requires } from '../../support/requires.ts';

const PROJECT = join(import.meta.dirname, '../../..');
const CHART = join(PROJECT, 'config/helm/shiplog');

interface Manifest {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly data?: Readonly<Record<string, string>>;
  readonly spec?: { readonly template?: { readonly spec: { readonly containers: readonly Container[] } } };
}

interface Container {
  readonly env: readonly { readonly name: string; readonly value?: string }[];
}

describe("the chart's templates", () => {
  before(function () {
    requires(this, 'helm');
  });

  it('give the nodes a valid configuration, in which pod 0 is the first primary', () => {
    const config = configOfFirstPod(render());
    expect(config.firstPrimary).to.equal(config.advertise);
    expect(config.peers).to.have.length(3);
    expect(config).to.include({ arbiter: 'kubernetes://prod/shop-shiplog', ackDefault: 'step' });
    expect(config.allowedHosts).to.include.members([
      'shop-shiplog',
      'shop-shiplog.prod.svc.cluster.local',
      'shop-shiplog-2.shop-shiplog-headless',
    ]);
  });

  it('give read replicas their own pods and Services, and change no pod of the members', () => {
    const manifests = render({ readReplicas: 2 });
    const own = manifests.filter(({ metadata }) => !/^shop-shiplog(-headless)?$/.test(metadata.name));
    const config = configOfFirstPod([...own, find(manifests, 'ConfigMap')!]);
    expect(config).to.include({ readReplica: true, name: 'shop-shiplog-read-0' });
    expect(config.peers).to.deep.equal(configOfFirstPod(manifests).peers).and.have.length(3);
    expect(JSON.stringify(find(own, 'Service')!.spec)).to.include('"shiplog-read"');
    const { data } = manifests.find(({ metadata }) => metadata.name === 'shop-shiplog-tls')!;
    for (const host of ['shop-shiplog-read', new URL(config.advertise!).hostname]) {
      expect(new X509Certificate(atob(data!['tls.crt']!)).checkHost(host), host).to.be.a('string');
      expect(config.allowedHosts).to.include(host);
    }
    expect(podOf(manifests)).to.deep.equal(podOf(render()));
  });

  it('give each pod a machine of its own, unless one value allows a trial', () => {
    const rulesOf = (values: object): string => JSON.stringify(podOf(render(values)).spec);
    expect(rulesOf({})).to.include('requiredDuringScheduling');
    expect(rulesOf({ antiAffinity: 'preferred' })).not.to.include('requiredDuringScheduling');
  });

  it('make certificates for the nodes and the gateways, also for pods that are added later', () => {
    const manifests = render({ redis: { enabled: true }, allowedHosts: ['shop.example.com', '10.0.0.7'] });
    const certificateIn = (name: string): X509Certificate => {
      const { data } = manifests.find(({ metadata }) => metadata.name === name)!;
      const [ca, own] = ['ca.crt', 'tls.crt'].map((key) => new X509Certificate(atob(data![key]!)));
      expect(own!.verify(ca!.publicKey)).to.equal(true);
      return own!;
    };
    expect(configOfFirstPod(manifests).advertise).to.match(/^https:/);
    const nodes = certificateIn('shop-shiplog-tls');
    const pod = 'shop-shiplog-9.shop-shiplog-headless.prod.svc.cluster.local';
    for (const host of [pod, 'shop-shiplog', 'shop-shiplog.prod', 'shop.example.com', 'localhost']) {
      expect(nodes.checkHost(host), host).to.be.a('string');
    }
    for (const host of configOfFirstPod(manifests).allowedHosts.filter((each) => each !== '10.0.0.7')) {
      expect(nodes.checkHost(host), host).to.be.a('string');
    }
    for (const { validFromDate, validToDate } of [nodes, certificateIn('shop-shiplog-redis-tls')]) {
      expect(validToDate.getTime() - validFromDate.getTime()).to.be.at.most(825 * 86_400_000);
    }
    expect(nodes.checkIP('10.0.0.7')).to.be.a('string');
    expect(certificateIn('shop-shiplog-redis-tls').checkHost('shop-shiplog-redis')).to.be.a('string');
    expect(JSON.stringify(find(manifests, 'Deployment')))
      .to.include('--cert-file')
      .and.include('--ca-file');
  });

  it('use neither TLS nor a key for the archive when told so', () => {
    const tls = { enabled: false };
    const archive = { url: 's3://backups/shop?region=eu-west-1', plain: true };
    const manifests = render({ tls, archive, redis: { enabled: true, tls } });
    expect(JSON.stringify(manifests)).not.to.match(/https:|tls\.crt|ARCHIVE_KEY_FILE/);
  });

  it('pass the bounds for eviction on, and restart no pod for them', () => {
    const evict = ['redis/1/=2GiB,all', 'cache/=1GiB'];
    const manifests = render({ evict });
    expect(configOfFirstPod(manifests).evict).to.deep.equal(evict);
    expect(find(manifests, 'StatefulSet')).to.deep.equal(find(render(), 'StatefulSet'));
  });

  it('add Redis gateways on request, which know all nodes', () => {
    expect(find(render(), 'Deployment')).to.equal(undefined);
    const manifests = render({ redis: { enabled: true }, tls: { existingSecret: 'tls' } });
    const [gateway] = find(manifests, 'Deployment')!.spec!.template!.spec.containers;
    expect(gateway!.env).to.deep.equal([
      { name: 'SHIPLOG_URL', value: configOfFirstPod(manifests).peers.join() },
    ]);
  });

  it('give the gateways a password, a certificate and a monitor of their own', () => {
    const redis = { enabled: true, password: { existingSecret: 'word' }, tls: { existingSecret: 'pair' } };
    const manifests = render({ redis, serviceMonitor: { enabled: true } });
    const pod = find(manifests, 'Deployment')!.spec!.template!.spec;
    expect(pod).to.nested.include({
      'volumes[0].projected.sources[1].secret.name': 'word',
      'volumes[0].projected.sources[2].secret.name': 'pair',
    });
    expect(pod.containers[0])
      .to.have.property('args')
      .that.includes.members(['--password-file=/etc/shiplog/password', '--key-file=/etc/shiplog/tls.key']);
    expect(manifests.filter(({ kind }) => kind === 'ServiceMonitor')).to.have.length(2);
  });

  it('render the values that the manual shows', () => {
    const manual = readFileSync(join(PROJECT, 'docs/operate/kubernetes.md'), 'utf8');
    const manifests = render(load(/```yaml\n(image:[^`]+)```/.exec(manual)![1]!) as object);
    const config = configOfFirstPod(manifests);
    expect(config).to.include({ ackMinimum: 'step', archive: 's3://backups/shop?region=eu-west-1' });
    expect(config.firstPrimary)
      .to.equal(config.advertise)
      .and.match(/^https:/);
    expect(containerOf(manifests)).to.nested.include({
      'readinessProbe.httpGet.scheme': 'HTTPS',
      'envFrom[0].secretRef.name': 'shiplog-bucket',
    });
    expect(find(manifests, 'ServiceMonitor')).to.nested.include({
      'spec.endpoints[0].scheme': 'https',
      'spec.endpoints[0].authorization.credentials.name': find(manifests, 'Secret')!.metadata.name,
    });
  });

  it("give the archive's keys to the node, and to the commands in its pod", () => {
    const manifests = render({
      archive: { url: 's3://backups/shop?region=eu-west-1', keySecret: 'shop-keys' },
    });
    const variable = { name: 'SHIPLOG_ARCHIVE_KEY_FILE', value: '/etc/shiplog/archive/keys' };
    const mount = { name: 'archive-keys', mountPath: '/etc/shiplog/archive', readOnly: true };
    const volume = { name: 'archive-keys', secret: { secretName: 'shop-keys', optional: true } };
    expect(containerOf(manifests)).to.have.property('env').that.deep.includes(variable);
    expect(containerOf(manifests)).to.have.property('volumeMounts').that.deep.includes(mount);
    expect(find(manifests, 'StatefulSet'))
      .to.have.nested.property('spec.template.spec.volumes')
      .that.deep.includes(volume);
  });

  it('make a token for each scope, and offer each under a key of its own', () => {
    const { data } = find(render(), 'Secret')!;
    const decode = (key: string): string => Buffer.from(data![key]!, 'base64').toString();
    const tokens = parseTokens('tokens', decode('tokens'));
    expect(new Set(tokens.map(({ secret }) => secret)).size).to.equal(5);
    for (const { scope, secret } of tokens) expect(decode(scope)).to.equal(secret);
  });

  it('make no tokens if a Secret is named', () => {
    const manifests = render({ tokens: { existingSecret: 'mine' }, tls: { existingSecret: 'pair' } });
    expect(find(manifests, 'Secret')).to.equal(undefined);
    expect(JSON.stringify(podOf(manifests))).to.contain('"secretName":"mine"');
  });

  it('restart the pods for a new option, but not for more replicas or hosts', () => {
    const pod = podOf(render());
    expect(podOf(render({ replicas: 5, allowedHosts: ['shop.example.com'] }))).to.deep.equal(pod);
    expect(podOf(render({ config: { cacheBytes: 1 << 28 } }))).not.to.deep.equal(pod);
  });

  it('annotate the service account, and restart the pods so that they get its role', () => {
    const annotations = { 'eks.amazonaws.com/role-arn': 'arn:aws:iam::111122223333:role/shop' };
    const manifests = render({ serviceAccount: { annotations } });
    expect(find(manifests, 'ServiceAccount')!.metadata).to.deep.include({ annotations });
    expect(podOf(manifests)).not.to.deep.equal(podOf(render()));
  });

  it('render the values of a release that had no value serviceAccount', () => {
    expect(podOf(render({ serviceAccount: null }))).to.deep.equal(podOf(render()));
  });

  it('take the timing of a probe from the values, and keep the rest of it', () => {
    const container = containerOf(render({ readinessProbe: { failureThreshold: 9 }, livenessProbe: null }));
    expect(container).to.nested.include({
      'readinessProbe.failureThreshold': 9,
      'readinessProbe.periodSeconds': 2,
      'livenessProbe.failureThreshold': 6,
    });
  });

  it('delay readiness only where Kubernetes makes no pause between pods', () => {
    const containerOn = (version: string): Container =>
      containerOf(render({ minReadySeconds: 40 }, 'shop', version));
    expect(containerOn('1.33.5-eks-1')).to.have.nested.property('readinessProbe.initialDelaySeconds', 40);
    expect(containerOn('1.34.0-gke.1')).not.to.have.nested.property('readinessProbe.initialDelaySeconds');
  });

  it("name no user or group with the manual's values for OpenShift", () => {
    const manual = readFileSync(join(PROJECT, 'docs/operate/kubernetes.md'), 'utf8');
    const pod = podOf(render(load(/^podSecurityContext:.+/m.exec(manual)![0]) as object));
    expect(JSON.stringify(pod)).not.to.match(/"(?:runAsUser|runAsGroup|fsGroup)"/);
    expect(pod).to.have.nested.property('spec.securityContext.runAsNonRoot', true);
  });

  it('run neither a node nor a probe during maintenance', () => {
    const container = containerOf(render({ maintenance: true }));
    expect(container).to.deep.include({ command: ['sleep', 'infinity'] });
    expect(container).not.to.have.any.keys('args', 'startupProbe', 'livenessProbe', 'readinessProbe');
  });

  it('make valid names from any name that Helm allows for a release', () => {
    const manifests = render({}, `1.${'x'.repeat(51)}`);
    for (const { metadata } of manifests) expect(metadata.name).to.match(/^[a-z][a-z\d-]{0,61}[a-z\d]$/);
    expect(configOfFirstPod(manifests).peers).to.have.length(3);
  });

  for (const [values, message] of [
    [{ replicaCount: 2 }, 'replicaCount'],
    [{ replicas: 0 }, 'replicas'],
    [{ allowedHosts: ['*.example.com'] }, 'allowedHosts'],
    [{ archive: { url: 'backups/shop' } }, 'archive'],
    [{ archive: { keySecret: 'keys' } }, 'needs archive.url'],
    [{ archive: { url: 'file:///backup' } }, 'set archive.keySecret, or accept that with archive.plain=true'],
    [{ archive: { url: 'file:///backup', keySecret: 'keys', plain: true } }, 'does not go with a key'],
    [{ tls: { existingSecret: 'pair', enabled: false } }, 'does not go with tls.enabled=false'],
    [{ tokens: { existingSecret: 'mine' } }, 'set tls.existingSecret, or tls.enabled=false'],
    [{ config: { newCluster: true } }, 'config.newCluster is an option that the chart decides'],
  ] as const) {
    it(`refuse ${JSON.stringify(values)}`, () => {
      expect(() => render(values)).to.throw(message);
    });
  }

  it('belong to a chart that is not older than the package', () => {
    const chart = load(readFileSync(join(CHART, 'Chart.yaml'), 'utf8')) as Record<string, string>;
    const { version } = JSON.parse(readFileSync(join(PROJECT, 'package.json'), 'utf8')) as {
      version: string;
    };
    expect(chart['appVersion']).to.equal(chart['version']);
    expect(chart['version']!.localeCompare(version, 'en', { numeric: true })).to.be.at.least(0);
  });
});

function render(values: object = {}, release = 'shop', kubeVersion = '1.34.0'): readonly Manifest[] {
  const flags = ['--namespace=prod', `--kube-version=${kubeVersion}`, '--values=-'];
  const yaml = execFileSync('helm', ['template', release, CHART, ...flags], {
    input: JSON.stringify(values),
    encoding: 'utf8',
    stdio: 'pipe',
  });
  return loadAll(yaml) as Manifest[];
}

function find(manifests: readonly Manifest[], kind: string): Manifest | undefined {
  return manifests.find((manifest) => manifest.kind === kind);
}

function podOf(manifests: readonly Manifest[]) {
  return find(manifests, 'StatefulSet')!.spec!.template!;
}

function containerOf(manifests: readonly Manifest[]): Container {
  return podOf(manifests).spec.containers[0]!;
}

/** Loads the configuration as the node in pod 0 does. The only variable without a value is the pod's name. */
function configOfFirstPod(manifests: readonly Manifest[]): Config {
  const podName = `${find(manifests, 'StatefulSet')!.metadata.name}-0`;
  const environment: Record<string, string> = {};
  for (const { name, value = podName } of containerOf(manifests).env) {
    environment[name] = value.replaceAll(/\$\((\w+)\)/g, (_, earlier: string) => environment[earlier]!);
  }
  return composeConfig({ environment, flags: {} }, find(manifests, 'ConfigMap')!.data!['config.json']).values;
}
