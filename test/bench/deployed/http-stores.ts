/** Starts the other stores that serve keys over HTTP: etcd, and Webdis in front of the peer. */
import { writeFileSync } from 'node:fs';
import { freePort } from '../../support/free-port.ts';
import { fillOrder } from '../fill-order.ts';
import type { Rig } from '../rows/rig.ts';
import { etcdRow } from './http-protocols.ts';
import type { Scheme } from './pair-folder.ts';
import { type Pair, issueCertificate, untilPrints } from './pairs.ts';

const ETCD_TRANSACTION_PUTS_MAX = 128;
const CURL = ['curl', '--silent', '--noproxy', '*', '--max-time', '5'];

/** Starts three members, the fewest that survive the loss of one. The target is their leader. */
export async function startEtcd(rig: Rig, scheme: Scheme): Promise<Pair> {
  const newUrl = async (): Promise<string> => `${scheme}://127.0.0.1:${await freePort()}`;
  const members = await Promise.all(
    ['a', 'b', 'c'].map(async (name) => ({ name, url: await newUrl(), peerUrl: await newUrl() })),
  );
  const { certFile, keyFile, caFile } = issueCertificate(rig);
  const tls = [
    ...['--cert-file', certFile, '--key-file', keyFile],
    ...['--peer-cert-file', certFile, '--peer-key-file', keyFile, '--peer-trusted-ca-file', caFile],
  ];
  const cluster = members.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join();
  const pids = members.map(({ name, url, peerUrl }) => {
    const command = [
      ...['etcd', '--name', name, '--data-dir', rig.newPath('etcd'), '--initial-cluster', cluster],
      ...['--listen-client-urls', url, '--advertise-client-urls', url],
      ...['--listen-peer-urls', peerUrl, '--initial-advertise-peer-urls', peerUrl],
      ...['--logger', 'zap', '--log-level', 'error'],
    ];
    return rig.start(scheme === 'https' ? [...command, ...tls] : command, undefined).pid;
  });
  for (const { url } of members) {
    const ask = [...CURL, '--cacert', caFile, '--data', '{}', `${url}/v3/maintenance/status`];
    const { header, leader, version } = JSON.parse(await untilPrints(ask, /"leader"/));
    if (header.member_id !== leader) continue;
    return {
      label: `etcd ${version}`,
      pids,
      target: { url, protocol: 'etcd', caFile },
      // `fetch` does not trust the certificate.
      ...(scheme === 'http' && { fill: (keys, valueBytes) => fillEtcd(url, keys, valueBytes) }),
    };
  }
  throw new Error('etcd changed its leader during the start');
}

export async function startWebdis(rig: Rig, peer: Pair, launcher: readonly string[]): Promise<Pair> {
  const port = await freePort();
  const url = `http://127.0.0.1:${port}`;
  const config = {
    redis_host: '127.0.0.1',
    redis_port: Number(new URL(peer.target.url).port),
    http_host: '127.0.0.1',
    http_port: port,
    threads: 2,
    verbosity: 0,
    logfile: rig.newPath('webdis.log'),
  };
  const configFile = rig.newPath('webdis.json');
  writeFileSync(configFile, JSON.stringify(config));
  const { pid } = rig.start([...launcher, 'webdis', configFile], undefined);
  await untilPrints([...CURL, `${url}/PING`], /PONG/);
  return { ...peer, label: 'Webdis', pids: [...peer.pids, pid], target: { url, protocol: 'webdis' } };
}

async function fillEtcd(url: string, keys: number, valueBytes: number): Promise<void> {
  const order = fillOrder(keys);
  for (let first = 0; first < keys; first += ETCD_TRANSACTION_PUTS_MAX) {
    const success = Array.from(order.subarray(first, first + ETCD_TRANSACTION_PUTS_MAX), (index) => ({
      requestPut: etcdRow(index, valueBytes),
    }));
    await callEtcd(`${url}/v3/kv/txn`, { success });
  }
}

async function callEtcd(url: string, request: object): Promise<void> {
  const response = await fetch(url, { method: 'POST', body: JSON.stringify(request) });
  const text = await response.text();
  if (!response.ok) throw new Error(`etcd refused ${url}: ${text}`);
}
