/** Writes the keys of database 0 past the gateways, as curl would. Each call resolves with true if it is acknowledged. */
import { RIG_HEADERS } from '../../rig/token.ts';
import { GATEWAY_TIMEOUT_MS } from '../faults.ts';
import { prefixOf } from '../pages/node-calls.ts';
import type { Value } from './subjects.ts';

export function writeByHttp(url: string, keys: readonly string[], value: Value): Promise<boolean> {
  const storedKeys = keys.map(storedKeyOf);
  if (storedKeys.length > 1) {
    const operations = storedKeys.map((key) => (value === null ? { del: key } : { set: key, value }));
    return send('POST', `${url}/batch`, JSON.stringify({ operations }));
  }
  if (value === null) return send('DELETE', `${url}/del/${storedKeys[0]}`);
  return send('POST', `${url}/set/${storedKeys[0]}`, value);
}

export function writeByImport(url: string, key: string, value: Value): Promise<boolean> {
  const line = value === null ? { del: storedKeyOf(key) } : { key: storedKeyOf(key), value };
  return send('POST', `${url}/import?progress=false`, `${JSON.stringify(line)}\n`);
}

export function writeByUndo(url: string, key: string, toPosition: string): Promise<boolean> {
  return send('POST', `${url}/undo?progress=false&key=${storedKeyOf(key)}&to=${toPosition}`);
}

function storedKeyOf(key: string): string {
  return prefixOf(0) + key;
}

function send(method: string, url: string, body: string | null = null): Promise<boolean> {
  return fetch(url, { method, body, headers: RIG_HEADERS, signal: AbortSignal.timeout(GATEWAY_TIMEOUT_MS) })
    .then(async (response) => (await response.text()) !== '' && response.ok)
    .catch(() => false);
}
