import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect } from 'chai';
import { cgroupLimitBytes } from '../../lib/env/cgroup-limit.ts';
import { makeTemporaryDirectory } from './temporary-directory.ts';

async function limitWith(membership: string, groupFiles: Record<string, string>): Promise<number> {
  const root = await makeTemporaryDirectory();
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root.path, path)), { recursive: true });
    writeFileSync(join(root.path, path), `${text}\n`);
  };
  try {
    write('proc/self/cgroup', membership);
    for (const [path, text] of Object.entries(groupFiles)) write(`sys/fs/cgroup/${path}`, text);
    return cgroupLimitBytes(root.path);
  } finally {
    await root.remove();
  }
}

describe("the limit of a process's cgroups", () => {
  it('is the lowest among its own group and the ancestors, in version 2', async () => {
    const limit = await limitWith('0::/a.slice/b.slice/shiplog.service', {
      'a.slice/memory.max': '500',
      'a.slice/b.slice/memory.max': '700',
      'a.slice/b.slice/shiplog.service/memory.max': 'max',
      'other.slice/memory.max': '100',
    });
    expect(limit).to.equal(500);
  });

  it('includes the limit at which the kernel throttles a group', async () => {
    expect(await limitWith('0::/init.scope', { 'memory.max': '500', 'memory.high': '400' })).to.equal(400);
  });

  it('is the one that the kernel reports for the hierarchy, in version 1', async () => {
    const limit = await limitWith('5:cpu:/other\n4:memory:/a/b\n0::/', {
      'memory/a/b/memory.stat': 'rss 1\nhierarchical_memory_limit 500\nhierarchical_memsw_limit 900',
      'memory/other/memory.stat': 'hierarchical_memory_limit 100',
    });
    expect(limit).to.equal(500);
  });

  it('is found in a container whose group is the root of the mount', async () => {
    const files = { 'memory/memory.stat': 'hierarchical_memory_limit 500' };
    expect(await limitWith('4:memory:/ecs/task/container', files)).to.equal(500);
  });

  it('is infinite without a limit, and without cgroups', async () => {
    expect(await limitWith('0::/a', { 'a/memory.max': 'max' })).to.equal(Infinity);
    expect(await limitWith('', {})).to.equal(Infinity);
  });
});
