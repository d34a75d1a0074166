/** The token files of the nodes and their clients. The nodes need tokens, because a quota belongs to one. */
import { renameSync, writeFileSync } from 'node:fs';

import { RIG_TOKEN } from '../rig/token.ts';
import type { Workbench } from '../rig/workbench.ts';
import { GATEWAY_PREFIX } from './pages/node-calls.ts';

export const TENANT_PREFIX = `${GATEWAY_PREFIX}tenant/`;
export const QUOTAS = ['8KiB', '12KiB', '16KiB'] as const;
const TENANT_TOKEN = 'torture-tenant-0123456789abcdefghijklmnopqr';
const REPLICATION_TOKEN = 'torture-replication-0123456789abcdefghijklm';

export type TokenFiles = Readonly<Record<'nodes' | 'admin' | 'tenant', string>>;

/** Writes or replaces the files, and returns their paths. */
export function writeTokenFiles(workbench: Workbench, quota: string = QUOTAS[0]): TokenFiles {
  const write = (name: string, lines: readonly string[]): string => {
    const path = workbench.path(`${name}.tokens`);
    writeFileSync(`${path}.new`, `${lines.join('\n')}\n`, { mode: 0o600 });
    renameSync(`${path}.new`, path);
    return path;
  };
  return {
    nodes: write('nodes', [
      `admin ${RIG_TOKEN}`,
      `replication ${REPLICATION_TOKEN}`,
      `client-write name=tenant prefix=${TENANT_PREFIX} quota=${quota} ${TENANT_TOKEN}`,
    ]),
    admin: write('admin', [RIG_TOKEN]),
    tenant: write('tenant', [TENANT_TOKEN]),
  };
}
