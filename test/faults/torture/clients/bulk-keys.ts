/** A load of keys that expire, and of ranges that are deleted, with its judge. `Workload` writes neither. */
import { setTimeout as sleep } from 'node:timers/promises';

import type { NodeProcess } from '../../../support/node-process.ts';
import type { Finding } from '../checks/history-check.ts';
import { readTable } from '../checks/table-reader.ts';
import { RIG_HEADERS } from '../rig/token.ts';
import type { RowContext } from '../runner/row.ts';
import type { Load } from './load.ts';

export const BULK_PREFIX = 'bulk/';

const TTLS = { brief: '200ms', deleted: '1d', kept: '1d' } as const;
const KEYS_PER_KIND = 4;
const PAUSE_MS = 20;
const SETTLED_WITHIN_MS = 30_000;

export class BulkKeys {
  readonly #context: RowContext;
  /** Says of each key that was sent whether the table must have it in the end. It is undefined if nobody can know. */
  readonly #mustExist = new Map<string, boolean | undefined>();
  #batchCount = 0;
  #deletionCount = 0;

  constructor(context: RowContext) {
    this.#context = context;
  }

  get keys(): readonly string[] {
    return [...this.#mustExist.keys()];
  }

  get notes(): readonly string[] {
    return [`${this.#deletionCount} range deletes`];
  }

  start(load: Load, url: string): void {
    const run = async (): Promise<void> => {
      do await this.#writeAndDelete(url).then(() => sleep(PAUSE_MS));
      while (!load.isStopping);
    };
    load.add(run());
  }

  /** Waits until the primary has deleted the expired keys, after which it writes nothing by itself. */
  async judge(primary: NodeProcess): Promise<readonly Finding[]> {
    const deadlineMs = performance.now() + SETTLED_WITHIN_MS;
    for (;;) {
      const { rows } = await readTable(primary.url, await primary.visibleLsn(), this.#context.workbench);
      const findings = [...this.#mustExist].flatMap(([key, mustExist]): Finding[] => {
        if (mustExist === undefined || mustExist === rows.has(key)) return [];
        return [
          {
            kind: mustExist ? 'lost' : 'phantom',
            key,
            detail: `the table ${mustExist ? 'lacks' : 'still has'} it`,
          },
        ];
      });
      const isSettled = !findings.some(({ key }) => key.includes('/brief/'));
      if (isSettled || performance.now() > deadlineMs) return findings;
      await sleep(200);
    }
  }

  async #writeAndDelete(url: string): Promise<void> {
    const folder = `${BULK_PREFIX}${(this.#batchCount += 1)}/`;
    const keysOf = (kind: string): string[] =>
      Array.from({ length: KEYS_PER_KIND }, (_, index) => `${folder}${kind}/${index}`);
    const expect = (kind: keyof typeof TTLS, mustExist: boolean | undefined): void => {
      for (const key of keysOf(kind)) this.#mustExist.set(key, mustExist);
    };
    expect('brief', false);
    expect('deleted', undefined);
    expect('kept', undefined);
    const operations = Object.entries(TTLS).flatMap(([kind, ttl]) =>
      keysOf(kind).map((key) => ({ set: key, value: key, ttl })),
    );
    if ((await send('POST', `${url}/batch`, JSON.stringify({ operations }))) === undefined) return;
    expect('kept', true);
    const progress = await send('DELETE', `${url}/keys?prefix=${folder}deleted/`);
    if (progress?.includes('"done"') !== true) return;
    expect('deleted', false);
    this.#deletionCount += 1;
  }
}

/** Returns the body of a successful response, or undefined if a fault has kept the node from giving one. */
async function send(method: string, url: string, body?: string): Promise<string | undefined> {
  const headers = {
    ...RIG_HEADERS,
    accept: 'application/x-ndjson',
    ...(body !== undefined && { 'content-type': 'application/json' }),
  };
  const answer = await fetch(url, { method, headers, ...(body !== undefined && { body }) })
    .then(async (response) => ({ status: response.status, text: await response.text() }))
    .catch(() => undefined);
  if (answer === undefined || answer.status >= 500) return undefined;
  if (answer.status === 200) return answer.text;
  throw new Error(`${method} ${url} was refused: ${answer.text}`);
}
