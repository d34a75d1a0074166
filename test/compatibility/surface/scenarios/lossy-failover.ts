import { globSync } from 'node:fs';
import { join } from 'node:path';
import type { Session } from './session.ts';

/** Runs the commands that need a cluster. A failover loses a write, which a replica then salvages. */
export async function useLossyFailover(session: Session): Promise<void> {
  const primary = await session.start('primary');
  const [behind, ahead] = await Promise.all([
    session.start('behind', '--follow', primary.url),
    session.start('ahead', '--follow', primary.url),
  ]);
  // The primary refuses this write until both replicas are members.
  await primary.until('take a write', () =>
    primary.set('shared', 'value', '2').then(
      () => true,
      () => false,
    ),
  );
  await session.until(primary, ({ members }) => members.some((member) => member.isSettled === true));
  await session.run('verify', primary.url, behind.url);
  // The metrics have a series for a replica's table only after the replica has reported its verdict.
  await session.until(primary, ({ followers }) => followers.some(({ table }) => table.verdict === 'sound'));
  await session.run('status', primary.url);
  await session.run('status --watch', '--url', primary.url);
  await session.run('promote --dry-run', behind.url);
  await session.scrape(primary);
  await session.scrape(behind);

  await behind.stop();
  await primary.set('lost', 'value', '1');
  await primary.set('also-lost', 'value', '1');
  await primary.kill();
  await ahead.stop();
  const promoted = await session.start('behind');
  await session.run('promote', promoted.url, '--yes', '--force', '--accept-loss', 'unknown');
  await session.run('forget', 'primary', '--url', promoted.url);

  // The start waits for `/healthz`, which fails as soon as the node has learnt that it has diverged.
  promoted.signal('SIGSTOP');
  const diverged = await session.start('ahead', '--follow', promoted.url);
  promoted.signal('SIGCONT');
  await session.until(diverged, (status) => status.state === 'diverged');
  await session.run('rejoin', diverged.url, '--yes');
  await session.until(diverged, (status) => status.salvage.length > 0);
  await salvage(session, session.path('ahead'), promoted.url);
}

async function salvage(session: Session, data: string, url: string): Promise<void> {
  await session.run('salvage list', '--data-dir', data);
  await session.run('salvage show', '--data-dir', data, '--url', url);
  await session.run(
    'salvage apply',
    '--data-dir',
    data,
    '--url',
    url,
    '--key',
    'lost',
    '--absent',
    '--yes',
    '--ack',
    'local',
  );
  await session.run(
    'salvage done',
    ...globSync('*.ndjson', { cwd: join(data, 'salvage') }),
    '--data-dir',
    data,
  );
}
