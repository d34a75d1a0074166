/**
 * A service keeps its feature flags in memory. One watch delivers the current flags and then every change.
 * If a node fails, the watch continues on another node.
 */
import { randomUUID } from 'node:crypto';
import { connect } from '../lib/client/index.ts'; // In your project: 'shiplog'

const urls =
  process.argv.length > 2 ? process.argv.slice(2) : ['http://127.0.0.1:4455', 'http://127.0.0.1:4466'];

interface Flag {
  readonly percent: number;
}

const stored = connect(urls).json<Flag>(`example/flags/${randomUUID()}/`);
await stored.set('new-checkout', { percent: 10 });

// These edits stand for an operator in another process. The loop below makes one edit after each change.
const edits = [
  () => stored.update('new-checkout', (flag) => ({ percent: 5 * (flag?.percent ?? 0) })),
  () => stored.del('new-checkout'),
];

const flags = new Map<string, Flag>();
for await (const { key, value } of stored.watch({ initial: true })) {
  if (value === undefined) flags.delete(key);
  else flags.set(key, value);
  console.log(`flags: ${JSON.stringify(Object.fromEntries(flags))}`);

  const edit = edits.shift();
  if (edit === undefined) break;
  await edit();
}
