/** `npm run record-surface` replaces the recorded public surface with that of the working tree. */
import { Checkout, WORKING_TREE } from './checkout.ts';
import { declarationsOf } from './declarations/package-declarations.ts';
import { extractSurface } from './extract-surface.ts';
import type { Manifest } from './facts/export-facts.ts';
import { RECORDS_DIRECTORY, linesOf, recordedRelease, writeRecord } from './records.ts';
import { AREAS, type Area } from './surface.ts';

const checkout = new Checkout(WORKING_TREE);
const { version } = checkout.document('package.json') as Manifest;
if (recordedRelease().version === version) {
  console.error(`${version} is recorded already. Set a new version first.`);
  process.exitCode = 1;
} else {
  const surface = await extractSurface(checkout);
  const facts = Object.fromEntries(AREAS.map((area) => [area, [...new Set(surface[area])].toSorted()]));
  const declarations = linesOf(await declarationsOf(checkout.directory));
  writeRecord({ version, lines: { ...(facts as Record<Area, string[]>), declarations } });
  console.log(`Recorded ${version} in ${RECORDS_DIRECTORY}`);
}
