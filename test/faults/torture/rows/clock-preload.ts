/**
 * Loaded before a node: on SIGUSR2 its wall clock jumps to where a file says, in ms beside the true time. All
 * that lib/ knows of the time of day comes from `Date.now` (test/repository/architecture holds it to that).
 * What Node, OpenSSL and the file system tell by themselves goes on as it was, and so do monotonic times, as
 * in a real jump.
 */
import { readFileSync } from 'node:fs';
import { isMainThread } from 'node:worker_threads';

const trueNow = Date.now;
let shiftMs = 0;
Date.now = () => trueNow() + shiftMs;
if (isMainThread) {
  process.on(
    'SIGUSR2',
    () => void (shiftMs = Number(readFileSync(process.env['TORTURE_CLOCK_FILE']!, 'utf8'))),
  );
}
