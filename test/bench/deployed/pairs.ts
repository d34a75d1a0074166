/**
 * Starts pairs of servers that sync every write before they answer it, on both machines if they can. A `launcher` is a
 * prefix for each server's command.
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { chmodSync, mkdtempSync, readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { KEY_PREFIX } from '../../../lib/tools/load-generator/protocol.ts';
import type { NodeStatus } from '../../../lib/protocol/status-document.ts';
import { freePort } from '../../support/free-port.ts';
import { type IssuedCertificate, TestCa } from '../../support/test-ca.ts';
import type { BenchProcess } from '../bench-process.ts';
import { type GeneratedLoad, generateLoad, tokenIn } from '../generated-load.ts';
import { PEER, PEER_READY, peerCommand, storeLabel } from '../peer.ts';
import { type Rig, until } from '../rows/rig.ts';
import { NODE_NAMES, type Scheme, initPair, nodeUrl, serveCommand } from './pair-folder.ts';
import { expiryOf } from './postgres-protocol.ts';
import { LAUNCHER } from '../../support/program.ts';

const POLL_MS = 200;
const CHECKPOINT_MS_MAX = 5 * 60_000;

export interface Pair {
  readonly label: string;
  readonly pids: readonly number[];
  readonly target: Pick<GeneratedLoad, 'url' | 'protocol' | 'replicas' | 'tokenFile' | 'caFile' | 'ttlS'>;
  /** Shiplog applies writes to SQLite after it has answered them. */
  readonly appliesLater?: boolean;
  /** Writes each key once, in bulk and in random order. */
  readonly fill?: (keys: number, valueBytes: number, ttlS?: number) => Promise<void>;
  /** Resolves once the servers have moved all writes from their logs into their tables' files. */
  readonly checkpoint?: () => Promise<void>;
}

export async function startShiplogPair(
  rig: Rig,
  scheme: Scheme,
  launcher: readonly string[] = [],
  host?: string,
): Promise<Pair & { readonly replicaUrl: string }> {
  const folder = rig.newPath('cluster');
  await initPair(folder, host);
  const url = nodeUrl(folder, 'a', scheme);
  const caFile = `${folder}/ca.pem`;
  const { archiveIntervalMs } = rig.options;
  const flags = archiveIntervalMs === undefined ? [] : ['--archive-interval-ms', String(archiveIntervalMs)];
  const pids = [];
  for (const name of NODE_NAMES) {
    const follow = name === 'b' ? ['--follow', url] : [];
    const node = rig.start(
      [...launcher, ...serveCommand(folder, name, scheme), ...flags, ...follow],
      undefined,
    );
    await node.readyUrl();
    pids.push(node.pid);
  }
  const status = [
    LAUNCHER,
    'status',
    url,
    '--json',
    '--token-file',
    `${folder}/admin.token`,
    '--ca-file',
    caFile,
  ];
  await untilPrints(status, /"isPossible": ?true/);
  return {
    label: 'Shiplog',
    pids,
    appliesLater: true,
    replicaUrl: nodeUrl(folder, 'b', scheme),
    // With `ack=1` a write fails if the replica has dropped out, so no figure counts a single copy.
    target: { url, protocol: 'http', replicas: 1, tokenFile: `${folder}/client/write.token`, caFile },
    // `fetch` does not trust the certificate.
    ...(scheme === 'http' && { checkpoint: () => untilCheckpointed(folder) }),
  };
}

async function untilCheckpointed(folder: string): Promise<void> {
  for (const name of NODE_NAMES) {
    const isCheckpointed = async (): Promise<boolean> => {
      const text = await fetchText(`${nodeUrl(folder, name, 'http')}/status`, `${folder}/admin.token`);
      const { positions } = JSON.parse(text) as NodeStatus;
      return positions.checkpointed === positions.durable;
    };
    await until(isCheckpointed, POLL_MS, `${name} has not checkpointed its log`, CHECKPOINT_MS_MAX);
  }
}

/** @throws Error unless the node answers 200. */
export async function fetchText(url: string, tokenFile: string, request: RequestInit = {}): Promise<string> {
  const response = await fetch(url, {
    ...request,
    headers: { Authorization: `Bearer ${tokenIn(tokenFile)}` },
  });
  const text = await response.text();
  if (response.status !== 200) throw new Error(`${url} answered ${response.status}: ${text}`);
  return text;
}

export async function startGateway(rig: Rig, { target, pids }: Pair): Promise<Pair> {
  const command = [LAUNCHER, 'redis', '--port', '0', '--url', target.url, '--token-file', target.tokenFile!];
  const trust = target.url.startsWith('https:') ? ['--ca-file', target.caFile!] : [];
  const gateway = rig.start([...command, ...trust, '--no-password'], undefined);
  const url = (await gateway.readyUrl()).replace('redis:', 'http:');
  return {
    label: 'gateway',
    pids: [...pids, gateway.pid],
    appliesLater: true,
    target: { url, protocol: 'resp' },
  };
}

export async function startPeerPair(
  rig: Rig,
  launcher: readonly string[] = [],
  scheme: Scheme = 'http',
): Promise<Pair> {
  const tls = scheme === 'https' ? issueCertificate(rig) : undefined;
  const start = (port: number, primaryPort?: number): BenchProcess => {
    const command = [
      ...peerCommand(rig.newPath('peer'), port, primaryPort),
      '--repl-diskless-sync-delay',
      '0',
    ];
    if (tls !== undefined) {
      command.push('--port', '0', '--tls-port', String(port), '--tls-replication', 'yes');
      command.push('--tls-cert-file', tls.certFile, '--tls-key-file', tls.keyFile);
      command.push('--tls-ca-cert-file', tls.caFile, '--tls-auth-clients', 'no');
    }
    return rig.start([...launcher, ...command], undefined);
  };
  const port = await freePort();
  const primary = start(port);
  await primary.said(PEER_READY);
  const replica = start(await freePort(), port);
  await replica.said(/Finished with success/i);
  const target = {
    url: `${scheme}://127.0.0.1:${port}`,
    protocol: 'resp',
    ...(tls && { caFile: tls.caFile }),
  } as const;
  return {
    label: storeLabel('peer'),
    pids: [primary.pid, replica.pid],
    target: { ...target, replicas: 1 },
    fill: pipelinedFill(target),
  };
}

/** Kvrocks replicates asynchronously, so only the primary's sync delays a write. */
export async function startKvrocksPair(rig: Rig): Promise<Pair> {
  const start = async (...flags: string[]): Promise<{ pid: number; port: number }> => {
    const port = await freePort();
    const directory = mkdtempSync(join(rig.directory, 'kvrocks-'));
    const place = ['--bind', '127.0.0.1', '--port', String(port), '--dir', directory, '--log-dir', directory];
    const settings = ['--workers', String(availableParallelism()), '--rocksdb.write_options.sync', 'yes'];
    return { pid: rig.start(['kvrocks', ...place, ...settings, ...flags], undefined).pid, port };
  };
  const info = (port: number): string[] => [
    PEER.program.replace('server', 'cli'),
    '-p',
    String(port),
    'info',
  ];
  const primary = await start();
  const version = /kvrocks_version:(\S+)/.exec(await untilPrints(info(primary.port), /role:master/))![1]!;
  const replica = await start('--slaveof', `127.0.0.1 ${primary.port}`);
  await untilPrints(info(replica.port), /master_link_status:up/);
  const target = { url: `http://127.0.0.1:${primary.port}`, protocol: 'resp' } as const;
  return {
    label: `Kvrocks ${version}`,
    pids: [primary.pid, replica.pid],
    target,
    fill: pipelinedFill(target),
  };
}

function pipelinedFill(target: Pair['target']): NonNullable<Pair['fill']> {
  const plan = { connections: 8, pipeline: 64 };
  return async (keys, valueBytes, ttlS) => {
    await generateLoad({ ...target, what: 'fill', keys, valueBytes, ttlS, plan });
  };
}

export async function startPostgresPair(rig: Rig, launcher: readonly string[] = []): Promise<Pair> {
  assertOnePostgresVersion();
  // PostgreSQL refuses to run as root.
  const asUser = process.getuid!() === 0 ? ['setpriv', '--reuid', 'nobody'] : [];
  const folder = mkdtempSync(join(rig.directory, 'postgres-'));
  chmodSync(rig.directory, 0o711);
  chmodSync(folder, 0o777);
  const run = (...command: string[]): string =>
    execFileSync('env', [...asUser, ...command], { cwd: folder, stdio: 'pipe', encoding: 'utf8' });
  const start = (name: string, port: number): number => {
    const place = ['-D', join(folder, name), '-h', '127.0.0.1', '-p', String(port), '-k', ''];
    const synchronous = ['--synchronous_standby_names=*', '--synchronous_commit=remote_apply'];
    return rig.start([...asUser, ...launcher, 'postgres', ...place, ...synchronous], undefined).pid;
  };
  const port = await freePort();
  const login = `--dbname=postgresql://postgres@127.0.0.1:${port}`;
  run('initdb', '--username=postgres', '--auth=trust', '--no-locale', 'primary');
  const primaryPid = start('primary', port);
  await untilPrints(['pg_isready', login], /accepting/);
  run('pg_basebackup', login, '--pgdata=standby', '--write-recovery-conf', '--checkpoint=fast');
  const standbyPort = await freePort();
  const standbyPid = start('standby', standbyPort);
  run('psql', login, '--command=CREATE TABLE kv(key text PRIMARY KEY, value text)');
  return {
    label: `PostgreSQL ${readFileSync(join(folder, 'primary/PG_VERSION'), 'utf8').trim()}`,
    pids: [primaryPid, standbyPid],
    target: { url: `http://127.0.0.1:${port}`, protocol: 'postgres' },
    async fill(keys, valueBytes, ttlS) {
      let row = `'${KEY_PREFIX}' || lpad(n::text, 8, '0'), repeat('v', ${valueBytes})`;
      if (ttlS !== undefined) {
        run('psql', login, '--command=ALTER TABLE kv ADD expires timestamptz; CREATE INDEX ON kv(expires)');
        row += `, ${expiryOf(ttlS)}`;
      }
      const insert = `INSERT INTO kv SELECT ${row} FROM generate_series(0, ${keys - 1}) n ORDER BY random()`;
      run('psql', login, `--command=${insert}`);
      run('psql', login, '--command=VACUUM ANALYZE kv');
    },
    async checkpoint() {
      // The standby can write its pages only after it has replayed the primary's checkpoint. A commit waits for that.
      run('psql', login, '--command=CHECKPOINT', "--command=COMMENT ON TABLE kv IS 'checkpointed'");
      run('psql', `--dbname=postgresql://postgres@127.0.0.1:${standbyPort}`, '--command=CHECKPOINT');
    },
  };
}

export function issueCertificate(rig: Rig): IssuedCertificate & { readonly caFile: string } {
  const ca = new TestCa(mkdtempSync(join(rig.directory, 'tls-')));
  return { ...ca.issue('server'), caFile: ca.certFile };
}

/** Repeats the command until its output matches, and returns that output. */
export async function untilPrints([program, ...args]: readonly string[], pattern: RegExp): Promise<string> {
  let output = '';
  const prints = async (): Promise<boolean> => {
    output = spawnSync(program!, args, { encoding: 'utf8' }).stdout;
    return pattern.test(output);
  };
  await until(prints, POLL_MS, `${program} does not print ${pattern}`);
  return output;
}

/** A newer pg_basebackup writes settings with which the standby never connects, and the first write hangs. */
function assertOnePostgresVersion(): void {
  const [server, backup] = ['postgres', 'pg_basebackup'].map(
    (program) => /\d+/.exec(execFileSync(program, ['--version'], { encoding: 'utf8' }))?.[0],
  );
  if (server !== backup) {
    throw new Error(`the PATH has postgres ${server} and pg_basebackup ${backup}, expected the same version`);
  }
}
