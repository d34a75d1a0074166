/** `npm run bench:commands -- [COMMAND…]`: shows how the time of each command grows in a transaction, beside Valkey. */
import { tmpdir } from 'node:os';
import { Redis } from 'ioredis';
import { loadInterpreter } from '../../../lib/redis/evaluator/lua/interpreter.ts';
import { spawnValkey } from '../../redis/like-valkey/valkey-process.ts';
import { type Row, table } from '../markdown.ts';
import { CASES, type Case, commandNameOf, fillingOf, missingCommands, transactionOf } from './cases.ts';
import { type Subject, evaluatorWith, valkeyWith } from './subjects.ts';

/** Says how the time of the largest transaction on the largest collection compares with that of a tenth of each. */
interface Growth {
  readonly ms: number;
  readonly byCalls: number;
  readonly byMembers: number;
}

const SIZES = [10_000, 100_000];
const [FEW_CALLS, MANY_CALLS] = [500, 5_000];
const STEPS_MAX = 1_000_000;
/** A transaction is repeated while it has taken less than this in all, and its best time counts. */
const REPEAT_MS = 150;
const REPEATS_MAX = 3;
/** Ten times the work may take this many times as long. */
const GROWTH_MAX = 12;
/** A growth that is within this factor of Valkey's counts as the same. */
const NOISE = 2;

const names = process.argv.slice(2).map((name) => name.toLowerCase());
const cases = CASES.filter((each) => names.length === 0 || names.includes(commandNameOf(each)));
if (missingCommands().length > 0) {
  throw new Error(`cases.ts lacks these commands: ${missingCommands().join()}`);
}

await using server = await spawnValkey(tmpdir());
const valkey = new Redis(server.port, '127.0.0.1');
const interpreter = await loadInterpreter({ stepsMax: STEPS_MAX, memoryMib: 256 });
const evaluators: Subject[] = [];
const valkeys: Subject[] = [];
for (const [index, size] of SIZES.entries()) {
  const filling = fillingOf(size);
  evaluators.push(evaluatorWith(filling, interpreter));
  valkeys.push(await valkeyWith(filling, valkey, index + 1));
}
const rows: Row[] = [];
for (const each of cases) {
  rows.push(rowOf(each, await growthOf(each, evaluators), await growthOf(each, valkeys)));
}
valkey.disconnect();
const head = [
  'command',
  'calls',
  'ms',
  'Valkey',
  '10 × calls',
  'Valkey',
  '10 × members',
  'Valkey',
  'grows faster with',
];
console.log(table(head, rows).join('\n'));

async function growthOf(each: Case, subjects: readonly Subject[]): Promise<Growth> {
  const bestMs = async (count: number, sizeIndex: number): Promise<number> => {
    const commands = transactionOf(each, count, SIZES[sizeIndex]!);
    const times: number[] = [];
    while (times.length < REPEATS_MAX && times.reduce((sum, ms) => sum + ms, 0) < REPEAT_MS) {
      times.push(await subjects[sizeIndex]!(commands));
    }
    return Math.min(...times);
  };
  // The smallest transaction warms up the code.
  await bestMs(FEW_CALLS, 0);
  const smallSetMs = await bestMs(MANY_CALLS, 0);
  const fewCallsMs = await bestMs(FEW_CALLS, 1);
  const ms = await bestMs(MANY_CALLS, 1);
  return { ms, byCalls: ms / fewCallsMs, byMembers: ms / smallSetMs };
}

function rowOf({ title, rarity }: Case, own: Growth, peer: Growth): Row {
  const causes = [
    ...(own.byCalls <= Math.max(GROWTH_MAX, NOISE * peer.byCalls) ? [] : ['calls']),
    ...(own.byMembers <= NOISE * Math.max(1, peer.byMembers) ? [] : ['members']),
  ];
  const figures = [own.ms, peer.ms, own.byCalls, peer.byCalls, own.byMembers, peer.byMembers];
  const cells = figures.map((figure) => (Number.isFinite(figure) ? figure.toFixed(1) : 'too slow'));
  return [title, String(MANY_CALLS / rarity), ...cells, causes.join(', ')];
}
