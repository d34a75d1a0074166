/** GET and SET with a token that is limited to prefixes, beside a plain token on the same node. */
import { writeFileSync } from 'node:fs';
import { fill } from '../generated-load.ts';
import { table, whole } from '../markdown.ts';
import { restAfterWrites } from '../rounds.ts';
import { median } from '../statistics.ts';
import { type Call, GET, SET, checkStatus, loadByWrk } from './calls.ts';
import type { Rig } from './rig.ts';
import { type Row, type RowReport, type RowsOptions, ratioFinding } from './row.ts';

const SECRETS = { plain: 'plain'.padEnd(43, '0'), limited: 'limited'.padEnd(43, '0') } as const;
const TOKENS = ['plain', 'limited'] as const;
const CALLS = { GET, SET } as const;
const CALL_NAMES = ['GET', 'SET'] as const;
/** The prefix of the benchmark's keys comes last, so the node compares each key with all three. */
const TOKEN_FILE =
  `client-write ${SECRETS.plain}\n` +
  `client-write name=bench prefix=shop/ prefix=benefits/ prefix=bench: ${SECRETS.limited}\n`;

/** The requests a second of each call, with each token. */
export type LimitedTokenRound = Record<keyof typeof CALLS, Record<keyof typeof SECRETS, number>>;

export const limitedToken: Row = {
  name: 'limited-token',
  run: async (rig) => renderLimitedToken(await measureLimitedToken(rig), rig.options),
};

export async function measureLimitedToken(rig: Rig): Promise<readonly LimitedTokenRound[]> {
  const url = await startFilled(rig);
  for (const token of TOKENS) {
    for (const call of [GET, SET]) await checkStatus(url, withToken(call, token));
  }
  return await rig.rounds(async (count, onStep) => {
    const round = { GET: { plain: 0, limited: 0 }, SET: { plain: 0, limited: 0 } };
    for (const name of CALL_NAMES) {
      for (const token of count % 2 === 0 ? TOKENS.toReversed() : TOKENS) {
        onStep(`${name}, ${token} token`);
        const { requests, seconds } = await loadByWrk(url, withToken(CALLS[name], token), rig.options);
        round[name][token] = requests / seconds;
        if (name === 'SET') await restAfterWrites(rig.options.seconds);
      }
    }
    return round;
  });
}

/** The node gets its keys before its tokens, because the generator sends no token. */
async function startFilled(rig: Rig): Promise<string> {
  const dataDirectory = rig.newPath('limited-token');
  const open = await rig.serve({ dataDirectory });
  await fill(open.url, rig.options);
  await rig.stop(open);
  const tokenFile = rig.newPath('tokens');
  writeFileSync(tokenFile, TOKEN_FILE, { mode: 0o600 });
  return (await rig.serve({ dataDirectory, flags: ['--token-file', tokenFile] })).url;
}

function withToken(call: Call, token: keyof typeof SECRETS): Call {
  return { ...call, headers: { ...call.headers, Authorization: `Bearer ${SECRETS[token]}` } };
}

export function renderLimitedToken(
  rounds: readonly LimitedTokenRound[],
  { connections, keys }: RowsOptions,
): RowReport {
  const findings = CALL_NAMES.map((name) =>
    ratioFinding(
      `${name} with a limited token`,
      rounds.map((round) => round[name].limited / round[name].plain),
      '× a plain token',
      { atLeast: 0.91, aim: 0.97 },
    ),
  );
  const rows = TOKENS.map((token) => [
    `${token} token`,
    ...CALL_NAMES.map((name) => whole(median(rounds.map((round) => round[name][token])))),
  ]);
  const method =
    `wrk, ${connections} connections, ${whole(keys)} keys. The tokens take turns on one node. ` +
    'The limited token has three prefixes, and the keys match the last.';
  return { findings, text: [method, '', ...table(['requests/s', 'GET', 'SET'], rows)].join('\n') };
}
