import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { expect } from 'chai';
import { eventually } from './eventually.ts';
import type { Site } from './site.ts';

/** Runs the application from before `action` until after it, and returns the keys that it wrote. */
export async function whileWriting(
  site: Site,
  prefix: string,
  action: () => Promise<void>,
  pauseMs = 20,
): Promise<readonly string[]> {
  const acknowledged: string[] = [];
  const script = join(import.meta.dirname, 'application.ts');
  const [program, ...args] = [...site.workstation.launcher, process.execPath, script];
  const folder = join(site.home, 'shiplog-cluster/client');
  const application = spawn(program, [...args, folder, prefix, String(pauseMs)], {
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  site.workbench.addProcess(application);
  const closed = once(application, 'close');
  createInterface(application.stdout).on('line', (key) => acknowledged.push(key));
  const untilMoreWrites = (): Promise<void> => {
    const count = acknowledged.length + 10;
    return eventually(() => acknowledged.length >= count || application.exitCode !== null);
  };

  await untilMoreWrites();
  await action();
  await untilMoreWrites();
  application.stdin.end();
  expect(await closed).to.deep.equal([0, null]);
  return acknowledged;
}
