import { mkdirSync } from 'node:fs';
import type { NodeProcess } from '../../../support/node-process.ts';
import type { Session } from './session.ts';

/** Runs the commands that need one node. The node has an archive and an arbiter, if the release has them. */
export async function useSingleNode(session: Session): Promise<void> {
  const flags: string[] = [];
  for (const store of ['archive', 'arbiter'].filter((name) => session.offers(`serve --${name}`))) {
    mkdirSync(session.path(store));
    flags.push(`--${store}`, `file://${session.path(store)}`);
    if (store === 'archive') flags.push('--archive-interval-ms', '100');
    else flags.push('--ack-default', 'step');
  }
  const node = await session.start('single', ...flags);
  await node.until('take a write', () =>
    node.set('a/first', 'value').then(
      () => true,
      () => false,
    ),
  );
  await untilArchived(session, node);
  await useKeys(session, node);
  await untilArchived(session, node);
  await operate(session, node);
  await node.stop();
  await inspectFiles(session);
}

async function untilArchived(session: Session, node: NodeProcess): Promise<void> {
  if (!session.offers('serve --archive')) return;
  await session.until(node, (status) => status.archive?.position === status.positions.durable);
}

async function useKeys(session: Session, node: NodeProcess): Promise<void> {
  const run = (command: string, ...args: string[]) => session.run(command, ...args, '--url', node.url);
  // An arbiter needs another default ack level, and the level decides the type of the field `ack`.
  const write = (command: string, ...args: string[]) => run(command, ...args, '--ack', 'local');
  const written = await fetch(`${node.url}/set/a%2Fkey`, { method: 'POST', body: 'old' });
  const position = written.headers.get('shiplog-position')!;
  await write('set', 'a/key', 'new');
  await write('set --ttl', '1h', 'a/expiring', 'value');
  await write('touch', 'a/expiring', '--ttl', '2h');
  await write('incr', 'counter', '--ttl', '1h');
  await run('get', 'a/key');
  await run('get --meta', 'a/expiring');
  await run('keys');
  await run('keys --values');
  await run('keys --delimiter', '/');
  await run('keys --count');
  await run('du');
  await run('watch', 'a/key', '--after', position);
  await run('export', session.path('export.ndjson'));
  await write('del', 'a/key');
  await run('history', 'a/key');
  await run('undo --dry-run', '--prefix', 'a/', '--to', position);
  await run('undo', '--prefix', 'a/', '--to', position, '--yes');
  await run('keys --delete', 'a/', '--yes');
  await run('import', session.path('export.ndjson'));
}

async function operate(session: Session, node: NodeProcess): Promise<void> {
  await session.run('status', node.url);
  await session.run('snapshot save', node.url, session.path('snapshot'));
  await session.run('bench', node.url, '--requests', '60', '--keys', '2', '--connections', '2');
  await session.run('top', node.url);
  await session.run('failover pause', '--url', node.url);
  await session.run('failover resume', '--url', node.url);
  await session.run('upgrade finish', '--url', node.url);
  await session.scrape(node);
}

async function inspectFiles(session: Session): Promise<void> {
  const data = session.path('single');
  const archive = session.path('archive');
  await session.run('config check', '--data-dir', data);
  await session.run('verify', data);
  await session.run('wal verify', data);
  await session.run('wal dump --values', data);
  await session.run('snapshot restore', session.path('snapshot'), session.path('from-snapshot'));
  await session.run('archive list', archive);
  await session.run('archive verify', archive);
  await session.run('restore --dry-run', '--from', archive, session.path('from-archive'));
  await session.run('restore', '--from', archive, session.path('from-archive'));
}
