/** Runs the manual's commands for a checkout and for a global package, and starts a cluster after each. */
import { execFile } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'chai';
import { withCluster } from './installed-cluster.ts';
import { COMMANDS } from './manual-commands.ts';
import type { UserMachine } from './user-machine.ts';

const run = promisify(execFile);

export function testCheckout(machine: UserMachine): void {
  const { checkout, directory } = machine;
  // The launcher's own compile cache is in node_modules, which each `npm ci` empties.
  const environment = { ...machine.environment, NODE_COMPILE_CACHE: join(directory, 'compile-cache') };
  const expectWorking = (): Promise<void> => expectWorkingCluster(checkout, directory, environment);

  it(`works after: ${COMMANDS.clone}`, expectWorking);

  for (const command of [COMMANDS.withoutDevelopmentTools, COMMANDS.upgradeCheckout]) {
    it(`works after: ${command}`, async () => {
      await machine.type(command, checkout, checkout);
      await expectWorking();
    });
  }
}

/** The first command installs the package, and the others upgrade it. */
export function testGlobalPackage(machine: UserMachine): void {
  const { directory, environment, globalPrefix } = machine;

  for (const command of [COMMANDS.tarballGlobally, COMMANDS.tarballIntoPrefix, COMMANDS.gitGlobally]) {
    it(`works after: ${command}`, async () => {
      // The cluster starts only if the command replaces the program that is already there.
      await rm(join(globalPrefix, 'lib/node_modules/shiplog/dist/cli/main.js'), { force: true });
      await machine.type(command, directory, globalPrefix);
      await expectWorkingCluster(globalPrefix, directory, environment);
    });
  }
}

/** Starts a cluster with `ROOT/bin/shiplog`, and expects a write to reach its replica. */
async function expectWorkingCluster(
  root: string,
  cwd: string,
  environment: NodeJS.ProcessEnv,
): Promise<void> {
  const flags = ['--data-dir', await mkdtemp(join(cwd, 'data-'))];
  await withCluster(
    { launcher: join(root, 'bin/shiplog'), cwd, environment, flags },
    async (primary, replica) => {
      await run('curl', ['-sf', `${primary}/set/key?ack=1`, '-d', 'value=installed']);
      expect((await run('curl', ['-sf', `${replica}/get/key`])).stdout).to.equal('installed');
    },
  );
}
