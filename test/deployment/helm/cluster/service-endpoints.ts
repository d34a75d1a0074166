/** What the cluster's DNS and kube-proxy make of the EndpointSlices. Both use only ready endpoints. */
import type { EndpointSlice } from './api-objects.ts';

const SERVICE_LABEL = 'kubernetes.io/service-name';
const CLUSTER_DOMAIN = 'cluster.local';

/** Returns a hosts file with the name that each pod has under its headless Service. */
export function hostsOf(slices: readonly EndpointSlice[]): string {
  const lines = ['127.0.0.1 localhost'];
  for (const { metadata, endpoints } of slices) {
    const domain = `${metadata.labels?.[SERVICE_LABEL]}.${metadata.namespace}.svc.${CLUSTER_DOMAIN}`;
    for (const { addresses, hostname, conditions } of endpoints ?? []) {
      if (conditions.ready && hostname !== undefined) lines.push(`${addresses[0]} ${hostname}.${domain}`);
    }
  }
  return `${lines.join('\n')}\n`;
}

/** Returns each `ADDRESS:PORT` to which a connection to the Service may go. */
export function backendsOf(slices: readonly EndpointSlice[], service: string): string[] {
  return slices
    .filter(({ metadata }) => metadata.labels?.[SERVICE_LABEL] === service)
    .flatMap(({ endpoints, ports }) =>
      (endpoints ?? [])
        .filter(({ conditions }) => conditions.ready)
        .map(({ addresses }) => `${addresses[0]}:${ports![0]!.port}`),
    );
}
