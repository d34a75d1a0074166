/** The manual's install commands, which the tests of the package run. */
import { globSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

const ROOT = join(import.meta.dirname, '../../..');

export const COMMANDS = {
  clone: 'git clone https://YOUR-GIT-HOST/shiplog.git /opt/shiplog && cd /opt/shiplog && npm ci',
  upgradeCheckout: 'cd /opt/shiplog && git pull && npm ci',
  withoutDevelopmentTools: 'npm ci --omit=dev',
  tarballIntoProject: 'npm install PATH/TO/shiplog-VERSION.tgz',
  clientIntoProject: 'npm install PATH/TO/shiplog-client-VERSION.tgz',
  gitIntoProject: 'npm install --allow-git=root git+https://YOUR-GIT-HOST/shiplog.git',
  tarballGlobally: 'npm install -g ./shiplog-VERSION.tgz',
  gitGlobally: 'npm install -g --allow-git=root git+https://YOUR-GIT-HOST/shiplog.git',
  tarballIntoPrefix:
    'npm install -g --prefix /opt/shiplog ./shiplog-VERSION.tgz && cd /opt/shiplog/lib/node_modules/shiplog',
} as const;

/** Returns the manual's `npm install`, `npm ci` and `npm pack` commands, from code blocks and inline code. */
export function commandsOfManual(): readonly string[] {
  const pages = globSync(['README.md', 'docs/**/*.md'], { cwd: ROOT });
  const text = pages.map((page) => readFileSync(join(ROOT, page), 'utf8')).join('\n');
  const commands = [...text.matchAll(/^ *[$#] (.+)$|`([^`\n]+)`/gm)].map(
    ([, typed, quoted]) => typed ?? quoted!,
  );
  return [...new Set(commands.filter((command) => /\bnpm (install \S|ci\b|pack\b)/.test(command)))];
}
