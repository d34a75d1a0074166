/**
 * The systemd unit drops all packets of public addresses. This module decides which exceptions a cluster
 * needs to reach its own machines and stores.
 */
import { BlockList, isIP } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import { parseArbiterUrl } from '../../arbiter/arbiter-location.ts';
import { parseArchiveUrl } from '../../archive/stores/archive-location.ts';
import { endpointOf } from '../../s3/s3-location.ts';
import { type ClusterDescription, machinesOf } from './cluster-description.ts';

export interface AllowedNetworks {
  /** These are the values for `IPAddressAllow=`. */
  readonly networks: readonly string[];
  /** These DNS names may lead to any address. Unless the user names networks, they make the unit allow all. */
  readonly publicNames: readonly string[];
}

/** `shiplog@.service` allows these networks. */
export const PRIVATE_NETWORKS = [
  '127.0.0.0/8',
  '169.254.0.0/16',
  '10.0.0.0/8',
  '172.16.0.0/12',
  '192.168.0.0/16',
  '100.64.0.0/10',
  '::1/128',
  'fe80::/64',
  'fc00::/7',
];
/** Matches names without a domain, and those in domains that the Internet does not have. */
const PRIVATE_NAME = /^[^.]+$|\.(internal|local|localdomain|localhost|lan|home|home\.arpa|corp|test)$/;

export function allowedNetworksOf(cluster: ClusterDescription): AllowedNetworks {
  const hosts = [...machinesOf(cluster).map(({ host }) => host), ...storeUrlsOf(cluster).map(hostOf)];
  const publicNames = [...new Set(hosts)].filter((host) => isIP(host) === 0 && !PRIVATE_NAME.test(host));
  if (publicNames.length > 0 && cluster.networks.length === 0) return { networks: ['any'], publicNames };
  const publicAddresses = hosts.filter((host) => isIP(host) !== 0 && !isPrivateAddress(host));
  return { networks: [...new Set([...cluster.networks, ...publicAddresses])], publicNames };
}

export function allowsSameNetworks(one: ClusterDescription, other: ClusterDescription): boolean {
  return isDeepStrictEqual(allowedNetworksOf(one).networks, allowedNetworksOf(other).networks);
}

/** Accepts `any`, an IP address, or an address and the length of a prefix, such as `203.0.113.0/24`. */
export function isNetwork(text: string): boolean {
  const [, address = '', prefixLength = '0'] = /^([\da-fA-F:.]+)(?:\/(\d{1,3}))?$/.exec(text) ?? [];
  return text === 'any' || (isIP(address) !== 0 && Number(prefixLength) <= (isIP(address) === 4 ? 32 : 128));
}

function storeUrlsOf(cluster: ClusterDescription): readonly string[] {
  const stores = [parseArbiterUrl(cluster.arbiter ?? ''), parseArchiveUrl(cluster.archive ?? '')];
  return stores.flatMap((store) => {
    if (typeof store === 'string') return [];
    if (store.kind === 'etcd') return store.endpoints;
    if (store.kind === 'witness') return [store.origin];
    if (store.kind === 's3') return [endpointOf('object' in store ? store.object : store.prefix)];
    return [];
  });
}

function hostOf(url: string): string {
  return new URL(url).hostname.replaceAll(/^\[|\]$/g, '');
}

function isPrivateAddress(address: string): boolean {
  const familyOf = (each: string): 'ipv4' | 'ipv6' => (isIP(each) === 4 ? 'ipv4' : 'ipv6');
  const list = new BlockList();
  for (const network of PRIVATE_NETWORKS) {
    const [first, prefixLength] = network.split('/');
    list.addSubnet(first!, Number(prefixLength), familyOf(first!));
  }
  return list.check(address, familyOf(address));
}
