import { commandLine } from './command-line.ts';
import { configuration } from './configuration.ts';
import type { FuzzTarget } from './fuzz-target.ts';
import { http } from './http-bytes.ts';
import { log, operations } from './log-bytes.ts';
import { peers } from './peer-requests.ts';
import { redis } from './redis-requests.ts';
import { scripts } from './script-loops.ts';
import { stream } from './stream-bytes.ts';
import { upstream } from './upstream.ts';

/** Whatever reads what others wrote. Together 25,250 cases. */
export const FUZZ_TARGETS: readonly FuzzTarget[] = [
  operations,
  log,
  stream,
  upstream,
  peers,
  http,
  redis,
  scripts,
  configuration,
  commandLine,
];
