/**
 * An application that knows the cluster only from the clients' folder of `shiplog init`. It writes the keys
 * PREFIX0, PREFIX1, … until its input closes, and prints each key that was acknowledged. A failed write ends it.
 *
 *   node application.ts FOLDER PREFIX PAUSE_MS
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { connect } from '../../../lib/client/index.ts';

const [folder, prefix, pauseMs] = process.argv.slice(2) as [string, string, string];
const db = connect(readFileSync(join(folder, 'urls'), 'utf8').trim().split('\n'), {
  tokenFile: join(folder, 'write.token'),
  ca: readFileSync(join(folder, 'ca.pem'), 'utf8'),
  timeout: '60s',
});

process.stdin.resume();
for (let index = 0; !process.stdin.readableEnded; index += 1) {
  await db.set(`${prefix}${index}`, 'written');
  console.log(`${prefix}${index}`);
  await setTimeout(Number(pauseMs));
}
