/**
 * BACKLOG_SIZE sets the number of jobs of each library. With BACKLOG_PATH=optimistic, the gateway runs all commands itself.
 * `-g 'on Valkey'` runs only the control.
 */
import { describeBacklog } from './backlog/backlog-suite.ts';

const size = Number(process.env['BACKLOG_SIZE'] ?? 100_000);

describeBacklog({
  size,
  sample: Math.min(250, Math.floor(size / 20)),
  path: process.env['BACKLOG_PATH'] === 'optimistic' ? 'optimistic' : 'primary',
  rounds: ['with room', 'with full disks', 'with a full quota', 'on Valkey'],
});
