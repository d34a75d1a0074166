/**
 * Shows the cluster's status and suggests what to try next. Runs when a user types just `shiplog` in a
 * terminal.
 */
import { COMMANDS, IS_CHECKOUT } from '../../base/installation.ts';
import type { CommandContext } from '../command-context.ts';
import { defaultUrl } from '../connection/node-client.ts';
import { quickSurvey } from './status.ts';
import { StatusReport } from '../status/status-report.ts';
import { lacksAccess } from '../status/status-survey.ts';

const SHIPLOG = IS_CHECKOUT ? 'bin/shiplog' : 'shiplog';

export async function showOverview(context: CommandContext): Promise<void> {
  const { terminal, version } = context;
  const url = defaultUrl(context);
  const answers = await quickSurvey(context, [url]).ask();
  const suggest = (...steps: readonly (readonly [string, string])[]): void => {
    terminal.write(
      `\nTry:\n${[...steps, [`${SHIPLOG} --help`, 'all commands'] as const].map(([command, purpose]) => `  ${command.padEnd(34)} ${purpose}\n`).join('')}`,
    );
  };
  const answered = answers.find(({ status }) => status !== null);
  const refused = answers.find(lacksAccess);
  if (answered !== undefined) {
    new StatusReport(context).show(answers, true);
    suggest(
      [`${SHIPLOG} set greeting hello`, 'write a key'],
      [`${SHIPLOG} keys`, 'list keys'],
      [`${SHIPLOG} watch`, 'see changes as they happen'],
      [answered.url, 'the console, in a browser'],
    );
  } else if (refused !== undefined) {
    terminal.prose(`${refused.url}: ${refused.error}\n`);
    suggest(['export SHIPLOG_TOKEN_FILE=FILE', 'show an access token']);
  } else {
    terminal.prose(`Shiplog ${version}. No node answers at ${url}.\n`);
    suggest(
      [COMMANDS.startCluster, 'start a primary and a replica here'],
      ['export SHIPLOG_URL=URL', 'ask another node'],
    );
  }
}
