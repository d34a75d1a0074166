/** Imitates a second machine in the same data center: a network namespace behind delay-line.c. */
import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { missingOf } from '../../support/requires.ts';
import { SeededRandom } from '../../support/seeded-random.ts';
import { findFreeNet } from '../../faults/torture/rig/network-namespace.ts';
import type { Rig } from '../rows/rig.ts';

/** The delay in each direction. */
export const DELAY_US = 100;
/** Packets are as large as segmentation offload makes them, so that the delay line needs little processor time. */
const MTU_BYTES = 65_000;
const TUN_PATH = '/dev/net/tun';

export interface Machine {
  readonly host: string;
  /** The prefix that makes a command run on the machine. */
  readonly launcher: readonly string[];
}

/** Returns what this machine lacks for `startDistantMachine`. */
export function missingForDistantMachine(): readonly string[] {
  return [...missingOf(['root', 'gcc', 'ip']), ...(existsSync(TUN_PATH) ? [] : [TUN_PATH])];
}

/** The machine lasts until the rig stops its processes. */
export async function startDistantMachine(rig: Rig): Promise<Machine> {
  const program = rig.newPath('delay-line');
  const source = join(import.meta.dirname, 'delay-line.c');
  execFileSync('gcc', ['-O2', `-DDELAY_US=${DELAY_US}`, '-o', program, source]);
  const device = `bench${process.pid}`;
  const delayLine = rig.start([program, device], undefined);
  await delayLine.said(/ready/);

  const net = findFreeNet(new SeededRandom(process.pid));
  const [ownHost, host] = [`${net}.1`, `${net}.2`];
  const launcher = ['nsenter', `--net=/proc/${delayLine.pid}/ns/net`];
  const commands = [
    ['ip', 'address', 'add', ownHost, 'peer', host, 'dev', device],
    ['ip', 'link', 'set', device, 'mtu', String(MTU_BYTES), 'up'],
    [...launcher, 'ip', 'address', 'add', host, 'peer', ownHost, 'dev', device],
    [...launcher, 'ip', 'link', 'set', device, 'mtu', String(MTU_BYTES), 'up'],
    [...launcher, 'ip', 'link', 'set', 'lo', 'up'],
  ];
  for (const command of commands) execFileSync('env', command);
  return { host, launcher };
}
