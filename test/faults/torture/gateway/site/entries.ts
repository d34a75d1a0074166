/** Writes and reads modelled keys through the gateways, in the ways in which sites fill their caches. */
import { randomUUID } from 'node:crypto';

import type { Commands } from '../callers.ts';
import type { LedgerClient } from '../pages/ledger-client.ts';
import type { Value } from '../reads/subjects.ts';
import type { Lane } from './lane.ts';
import { Register, since } from './register.ts';

const PAUSE_MS_MAX = 500;
const DELETION_SHARE = 0.15;
const LIFETIME_SECONDS = '86400';
/** A string has no fields. The large hash has pages, and the small one has none. */
const FIELD_COUNTS = { string: 0, small: 2, large: 12 } as const;

export interface Entry {
  readonly register: Register;
  readonly shape: keyof typeof FIELD_COUNTS;
}

/** Returns one entry of each shape. */
export function newEntries(options: { readonly isEvictable: boolean }): Entry[] {
  return (['string', 'small', 'large'] as const).map((shape) => ({
    shape,
    register: new Register(`entry:${shape}`, options),
  }));
}

export function newValue(): string {
  return randomUUID().slice(0, 13);
}

export async function useEntries(lane: Lane, database: number, entries: readonly Entry[]): Promise<void> {
  const { random, gateways } = lane;
  const clients = lane.connect(database, [...gateways.current, gateways.previous]);
  await Promise.all(
    entries.map((entry) =>
      lane.repeat(PAUSE_MS_MAX, async () => {
        // Most steps only read, so that the near caches keep the key.
        if (random.chance(0.3)) await write(lane, random.pick(clients), entry);
        await Promise.all(clients.map((client) => read(lane, client, entry)));
      }),
    ),
  );
}

async function write(lane: Lane, client: LedgerClient, entry: Entry): Promise<void> {
  const value = lane.random.chance(DELETION_SHARE) ? null : newValue();
  const commands = commandsFor(entry, value, lane.random.chance(0.5));
  const end = entry.register.beginWrite([value]);
  const replies = await Promise.all(commands.map(([name, ...args]) => client.call(name!, ...args)));
  const reply = replies.at(-1);
  if (reply === undefined) return end('unknown');
  // Only SET NX replies with null, if the key exists.
  end(reply === null ? 'optional' : 'done');
}

function commandsFor({ register: { key }, shape }: Entry, value: Value, isIfMissing: boolean): Commands {
  if (value === null) return [['DEL', key]];
  if (shape === 'string') {
    return [['SET', key, value, 'EX', LIFETIME_SECONDS, ...(isIfMissing ? ['NX'] : [])]];
  }
  const fields = Array.from({ length: FIELD_COUNTS[shape] }, (_, index) => [`f${index}`, value]);
  return [['MULTI'], ['HMSET', key, ...fields.flat()], ['EXPIRE', key, LIFETIME_SECONDS], ['EXEC']];
}

async function read({ tally }: Lane, client: LedgerClient, { register, shape }: Entry): Promise<void> {
  const beginMs = performance.now();
  const reply = await client.call(shape === 'string' ? 'GET' : 'HVALS', register.key);
  if (reply === undefined) return;
  const value = Array.isArray(reply) ? valueOfFields(reply, FIELD_COUNTS[shape]) : (reply as Value);
  client.report(register.judge(`a read on gateway ${client.gatewayName}`, value, since(beginMs)));
  tally.count('entryReads');
}

/** Each write gives all fields one value. A torn hash gets a value that no write has. */
function valueOfFields(values: readonly string[], fieldCount: number): Value {
  if (values.length === 0) return null;
  return values.length === fieldCount && new Set(values).size === 1 ? values[0]! : `[${values.join()}]`;
}
