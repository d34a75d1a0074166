/**
 * GET and SET with an access token, beside those without, and over TLS, beside a server that does nothing
 * else.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { TestCa } from '../../support/test-ca.ts';
import { SERVER_CORE } from '../bench-process.ts';
import { fill } from '../generated-load.ts';
import { table, whole, withRange } from '../markdown.ts';
import { restAfterWrites } from '../rounds.ts';
import { median } from '../statistics.ts';
import { type Call, loadByWrk } from './calls.ts';
import { type Rig, until, untilReady } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, ratioFinding } from './row.ts';

const TOKEN = 'of-the-benchmark-of-the-benchmark';
const CALLS: Readonly<Record<'GET' | 'SET', Call>> = {
  GET: { name: 'GET', method: 'GET', path: '/get/{}', headers: { Authorization: `Bearer ${TOKEN}` } },
  SET: {
    name: 'SET',
    method: 'POST',
    path: '/set/{}',
    headers: { Authorization: `Bearer ${TOKEN}`, 'Content-Type': 'text/plain' },
    body: 'v'.repeat(32),
  },
};
const SERVERS = ['plain', 'with tokens', 'over TLS', 'bare node:tls', 'bare node:tls that syncs'] as const;
const POLL_MS = 50;
/**
 * All are in memory after the first loads. Of more, most reads over TLS would come from the disk, and hardly
 * any of the faster ones.
 */
const KEYS_MAX = 10_000;

/** Requests a second. */
export type GuardedRound = Readonly<
  Record<keyof typeof CALLS, Readonly<Record<(typeof SERVERS)[number], number>>>
>;

export const guarded: Row = {
  name: 'guarded',
  run: async (rig) => renderGuarded(await measureGuarded(rig), optionsOf(rig)),
};

function optionsOf({ options }: Rig): RowsOptions {
  return { ...options, keys: Math.min(options.keys, KEYS_MAX) };
}

export async function measureGuarded(rig: Rig): Promise<readonly GuardedRound[]> {
  const files = rig.newPath('files');
  mkdirSync(files);
  const { certFile, keyFile } = new TestCa(files).issue('server');
  const tokenFile = join(files, 'tokens');
  writeFileSync(tokenFile, `client-write ${TOKEN}\n`, { mode: 0o600 });
  const startBare = (...log: readonly string[]): Promise<string> =>
    rig
      .start(
        [
          process.execPath,
          join(import.meta.dirname, '../bare-tls.ts'),
          certFile,
          keyFile,
          String(rig.options.valueBytes),
          ...log,
        ],
        SERVER_CORE,
      )
      .readyUrl();
  const urls = {
    plain: await startFilled(rig, []),
    'with tokens': await startFilled(rig, ['--token-file', tokenFile]),
    'over TLS': await startFilled(rig, ['--cert-file', certFile, '--key-file', keyFile]),
    'bare node:tls': await startBare(),
    'bare node:tls that syncs': await startBare(join(files, 'log')),
  };
  return await rig.rounds(async (count, onStep) => {
    const measure = async (what: keyof typeof CALLS): Promise<GuardedRound['GET']> => {
      const figures: Partial<Record<(typeof SERVERS)[number], number>> = {};
      for (const server of count % 2 === 0 ? SERVERS.toReversed() : SERVERS) {
        onStep(`${what}, ${server}`);
        const { requests, seconds } = await loadByWrk(urls[server], CALLS[what], optionsOf(rig));
        figures[server] = requests / seconds;
        if (what === 'SET' && !server.startsWith('bare')) await restAfterWrites(rig.options.seconds);
      }
      return figures as GuardedRound['GET'];
    };
    return { GET: await measure('GET'), SET: await measure('SET') };
  });
}

/** Its keys come before the guards: the generator has no certificates. */
async function startFilled(rig: Rig, flags: readonly string[]): Promise<string> {
  const dataDirectory = rig.newPath('guarded');
  const open = await rig.serve({ dataDirectory });
  await fill(open.url, optionsOf(rig));
  await rig.stop(open);
  const { process } = await rig.startNode({ dataDirectory, flags });
  const url = await process.readyUrl();
  if (url.startsWith('https:')) await until(() => isReadyOverTls(url), POLL_MS, `${url} is not ready`);
  else await untilReady(url, POLL_MS);
  return url;
}

function isReadyOverTls(url: string): Promise<boolean> {
  return new Promise((resolve) => {
    const asked = request(`${url}/readyz`, { rejectUnauthorized: false }, (response) =>
      resolve(response.resume().statusCode === 200),
    );
    asked.on('error', () => resolve(false)).end();
  });
}

export function renderGuarded(
  rounds: readonly GuardedRound[],
  { connections, keys }: RowsOptions,
): RowReport {
  const findings = (['GET', 'SET'] as const).flatMap((what) => [
    ratioFinding(
      `${what} with a token`,
      rounds.map((round) => round[what]['with tokens'] / round[what].plain),
      '× without',
      { atLeast: 0.8, aim: 0.95 },
    ),
    ratioFinding(
      `${what} over TLS`,
      rounds.map((round) => round[what]['over TLS'] / round[what]['bare node:tls']),
      '× bare node:tls',
      { atLeast: 0.8, aim: 0.95 },
    ),
  ]);
  findings.push(
    ratioFinding(
      'SET over TLS',
      rounds.map(({ SET }) => SET['over TLS'] / SET['bare node:tls that syncs']),
      '× bare node:tls that syncs',
      { atLeast: 0.8, aim: 0.95 },
    ),
  );
  const rows = SERVERS.map((server) => [
    server,
    ...(['GET', 'SET'] as const).map((what) => whole(median(rounds.map((round) => round[what][server])))),
  ]);
  const method =
    `wrk, ${connections} connections, ${whole(keys)} keys. ` +
    'The bare server answers each request with the same bytes, and parses nothing. ' +
    'The one that syncs first writes each SET to a file, in groups as Shiplog does. ' +
    'It reaches ' +
    `${withRange(rounds.map(({ SET }) => SET['bare node:tls that syncs'] / SET['bare node:tls']))} × ` +
    `the other's SETs.`;
  return { findings, text: [method, '', ...table(['requests/s', 'GET', 'SET'], rows)].join('\n') };
}
