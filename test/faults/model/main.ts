/** `npm run model -- [--trace] [NAME...]` runs the named searches, or all of them. */
import { missingOf } from '../../support/requires.ts';
import { runSearch } from './search.ts';
import { SEARCHES } from './searches.ts';

const wantsTrace = process.argv.includes('--trace');
const names = process.argv.slice(2).filter((argument) => argument !== '--trace');
const knownNames = SEARCHES.map(({ name }) => name);
const unknown = names.find((name) => !knownNames.includes(name));
if (unknown !== undefined) refuse(`${unknown} is neither --trace nor one of: ${knownNames.join(', ')}`);
const missing = missingOf(['spin', 'gcc']);
if (missing.length > 0) refuse(`the model needs ${missing.join(', ')}`);

for (const search of SEARCHES.filter(({ name }) => names.length === 0 || names.includes(name))) {
  const { harm, stateCount, trace = '' } = await runSearch(search, { wantsTrace });
  const verdict = harm === search.harm ? 'ok  ' : 'FAIL';
  process.stdout.write(`${verdict} ${search.name}: ${harm ?? 'no harm'} in ${stateCount} states\n${trace}`);
  if (harm !== search.harm) process.exitCode = 1;
}

function refuse(message: string): never {
  process.stderr.write(`${message}\n`);
  process.exit(2);
}
