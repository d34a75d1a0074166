/**
 * Runs every install command of the manual as it is written there. Only the placeholders and /opt/shiplog
 * are replaced, and npm's global prefix is a temporary directory.
 */
import { execFile } from 'node:child_process';
import { globSync, readFileSync } from 'node:fs';
import { copyFile, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';

import { withCluster } from './installed-cluster.ts';
import { PROJECT, commitProjectTo, userEnvironment } from './user-machine.ts';

const run = promisify(execFile);
const { version: VERSION } = JSON.parse(readFileSync(join(PROJECT, 'package.json'), 'utf8')) as {
  readonly version: string;
};
const TARBALL = `shiplog-${VERSION}.tgz`;
/** npm 12 is the first major version that refuses git URLs without --allow-git. */
const NPM_12 = 'npm@12.2.3';

const COMMANDS = commandsOfManual();
const PACK = 'npm ci && npm pack';
const INSTALLS = COMMANDS.filter((command) => command.includes('npm install '));
const FROM_GIT = INSTALLS.filter((command) => command.includes('git+'));
/** Installing from git is slow, so this command runs only with npm 12, and the others only without it. */
const WITH_NPM_12 = FROM_GIT.filter((command) => command.includes(' -g ')).slice(0, 1);
const CLONE = COMMANDS.find((command) => command.startsWith('git clone '))!;
/**
 * The manual's remaining commands. They run in the checkout that its `git clone` command makes. A command that
 * is also the end of a longer one runs only as part of that one.
 */
const IN_CHECKOUT = COMMANDS.filter((command) => ![PACK, CLONE, ...INSTALLS].includes(command)).filter(
  (command) => !COMMANDS.some((other) => other.endsWith(` && ${command}`)),
);
/** package.long.test.ts runs these two commands, and checks far more of their result. */
const INTO_PROJECT = [
  'npm install PATH/TO/shiplog-VERSION.tgz',
  'npm install --allow-git=root git+https://YOUR-GIT-HOST/shiplog.git',
];

describe('the install commands of the manual', () => {
  let directory: string;
  let repository: string;
  let tarball: string;
  let environment: NodeJS.ProcessEnv;

  before(async () => {
    directory = await mkdtemp(join(tmpdir(), 'shiplog-install-'));
    repository = join(directory, 'shiplog.git');
    environment = {
      ...(await userEnvironment(directory)),
      npm_config_prefer_offline: 'true',
      npm_config_audit: 'false',
    };
    await commitProjectTo(repository);

    expect(COMMANDS).to.include(PACK);
    const checkout = join(directory, 'checkout');
    await run('git', ['clone', '-q', repository, checkout]);
    await type(PACK, checkout);
    tarball = join(checkout, TARBALL);
  });

  after(async () => {
    if (directory !== undefined) await rm(directory, { recursive: true, force: true });
  });

  it('include a global installation from a git URL', () => {
    expect(INSTALLS.some((command) => /^npm install -g .*git\+https:/.test(command))).to.equal(true);
  });

  for (const command of INSTALLS.filter((each) => ![...INTO_PROJECT, ...WITH_NPM_12].includes(each))) {
    it(`installs with: ${command}`, async () => {
      const machine = await newMachine();
      // The manual also uses its `--prefix` commands for upgrades, so run them over an installed package.
      if (command.includes('--prefix')) {
        await type(`npm install -g --prefix /opt/shiplog ./${TARBALL}`, machine);
      }
      await install(command, machine);
    });
  }

  it(`installs and upgrades a checkout with: ${[CLONE, ...IN_CHECKOUT].join(' · ')}`, async () => {
    const machine = await newMachine();
    const checkout = join(machine, 'opt');
    await type(CLONE, machine);
    await expectWorkingCluster(join(checkout, 'bin/shiplog'));
    for (const command of IN_CHECKOUT) {
      await type(`cd /opt/shiplog && ${command}`, machine);
      await expectWorkingCluster(join(checkout, 'bin/shiplog'));
    }
  });

  describe(`with ${NPM_12}`, () => {
    let pathBefore: string | undefined;

    before(async () => {
      const tools = await newMachine();
      await type(`npm install ${NPM_12}`, tools);
      pathBefore = environment['PATH'];
      environment['PATH'] = `${join(tools, 'node_modules/.bin')}:${pathBefore}`;
    });

    after(() => {
      environment['PATH'] = pathBefore;
    });

    it('would accept every git URL', () => {
      for (const command of FROM_GIT) expect(command).to.contain('--allow-git=root');
    });

    for (const command of WITH_NPM_12) {
      it(`installs with: ${command}`, async () => {
        await install(command, await newMachine());
      });
    }
  });

  /** Makes a directory with an empty project and the tarball. It also serves as /opt and npm's prefix. */
  async function newMachine(): Promise<string> {
    const machine = await mkdtemp(join(directory, 'machine-'));
    await writeFile(join(machine, 'package.json'), '{"private":true}');
    await copyFile(tarball, join(machine, TARBALL));
    return machine;
  }

  async function install(command: string, machine: string): Promise<void> {
    await type(command, machine);
    if (command.includes('--prefix')) await expectWorkingCluster(join(machine, 'opt/bin/shiplog'));
    else if (command.includes(' -g ')) await expectWorkingCluster(join(machine, 'global/bin/shiplog'));
    else await expectWorkingCluster(join(machine, 'node_modules/.bin/shiplog'));
  }

  async function type(command: string, machine: string): Promise<void> {
    const line = command
      .replaceAll('https://YOUR-GIT-HOST/shiplog.git', `file://${repository}`)
      .replaceAll('PATH/TO', machine)
      .replaceAll('VERSION', VERSION)
      .replaceAll('COMMIT', 'HEAD')
      .replaceAll('/opt/shiplog', join(machine, 'opt'));
    const env = { ...environment, npm_config_prefix: join(machine, 'global') };
    await run('sh', ['-c', line], { cwd: machine, env });
  }

  async function expectWorkingCluster(launcher: string): Promise<void> {
    const dataDirectory = await mkdtemp(join(directory, 'data-'));
    const options = { launcher, cwd: directory, environment, flags: ['--data-dir', dataDirectory] };
    await withCluster(options, async (primary, replica) => {
      await run('curl', ['-sf', `${primary}/set/key?ack=1`, '-d', 'value=installed']);
      expect((await run('curl', ['-sf', `${replica}/get/key`])).stdout).to.equal('installed');
    });
  }
});

/** Returns the manual's `npm install`, `npm ci` and `npm pack` commands, from code blocks and inline code. */
function commandsOfManual(): readonly string[] {
  const pages = globSync(['README.md', 'docs/*.md'], { cwd: PROJECT }).toSorted();
  const text = pages.map((page) => readFileSync(join(PROJECT, page), 'utf8')).join('\n');
  const commands = [...text.matchAll(/^ *[$#] (.+)$|`([^`\n]+)`/gm)].map(
    ([, typed, quoted]) => typed ?? quoted!,
  );
  return [...new Set(commands.filter((command) => /\bnpm (install \S|ci\b|pack\b)/.test(command)))];
}
