/** `npm run soak`: see README.md. */
import { cpSync, globSync, mkdirSync, mkdtempSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Command, InvalidArgumentError, Option } from 'commander';
import { parseDuration } from '../../../lib/base/duration.ts';
import { SITE_REQUIREMENTS, Site } from '../../integration/init/site.ts';
import { missingOf } from '../../support/requires.ts';
import { Deployment } from './deployment.ts';
import { Report } from './report.ts';
import { shortenedSettings, soak } from './soak.ts';

const command = new Command('npm run soak --')
  .description('Runs a pair under load and failovers, and checks that nothing is lost and nothing leaks.')
  .option('--minutes <count>', 'how long the load runs', parseMinutes, 45)
  .addOption(
    new Option('--failover-every <duration>', 'time between two failovers')
      .argParser(parseInterval)
      .default(180_000, '3m'),
  )
  .option('--directory <directory>', 'where the run makes its folder; must be on a disk', tmpdir())
  .option(
    '--plain-archive',
    'do not encrypt the archive, so that the search of the bucket must find the data',
  )
  .parse();
const { minutes, failoverEvery, directory, plainArchive } = command.opts<{
  minutes: number;
  failoverEvery: number;
  directory: string;
  plainArchive?: boolean;
}>();
const missing = missingOf([...SITE_REQUIREMENTS, 'minio']);
if (missing.length > 0) command.error(`the soak needs ${missing.join(', ')}`);

// The site ends its processes when this process exits.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1));

mkdirSync(directory, { recursive: true });
const folder = mkdtempSync(resolve(directory, 'shiplog-soak-'));
const site = await Site.open(folder);
process.prependOnceListener('exit', keepLogs);
const settings = Object.entries(shortenedSettings(minutes)).map(
  ([name, value]) => `\`${name}\` ${String(value)}`,
);
const heading = `A soak of ${minutes} min. Shortened settings: ${settings.join(', ')}.`;
log(`${heading} Samples and results go to ${folder}`);

const report = new Report();
const options = { minutes, failoverIntervalMs: failoverEvery, samplesFile: join(folder, 'samples.csv'), log };
await report.check('the run came to its end', () =>
  soak(new Deployment(site, { isEncrypted: plainArchive !== true }), report, options),
);

const result = `${heading}\n\n${report.toMarkdown()}`;
writeFileSync(join(folder, 'result.md'), result);
console.log(result);
keepLogs();
if (report.hasFailed) log(`the machines' disks are in ${site.workbench.closeAndKeepFiles()}`);
else await site.close();
process.exit(report.hasFailed ? 1 : 0);

function log(line: string): void {
  console.error(`${new Date().toISOString()} ${line}`);
}

function keepLogs(): void {
  const machines = site.workbench.path('machines');
  for (const file of globSync('*/var/log/*.service', { cwd: machines })) {
    const [address] = file.split('/');
    cpSync(join(machines, file), join(folder, `${address}.log`));
  }
}

function parseMinutes(text: string): number {
  if (!/^[1-9]\d{0,3}$/.test(text)) throw new InvalidArgumentError('Expected a whole number from 1 to 9999.');
  return Number(text);
}

function parseInterval(text: string): number {
  const ms = parseDuration(text);
  if (typeof ms === 'string' || ms === 0) throw new InvalidArgumentError('Expected a duration such as 45s.');
  return ms;
}
