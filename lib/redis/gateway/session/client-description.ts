import { type Bytes, bytesOfText } from '../../evaluator/resp/reply.ts';
import type { Session } from './session.ts';
import { redirectIdOf } from './tracking-commands.ts';

/**
 * Returns a connection's line for CLIENT INFO and CLIENT LIST. Libraries expect all of Redis' numeric fields,
 * so those that don't apply are 0.
 */
export function describeClient(session: Session): Bytes {
  const { context, connection, subscriber, library } = session;
  const secondsSince = (ms: number): number => Math.floor((context.clock.monotonicMs() - ms) / 1_000);
  const fields = [
    `id=${session.id} addr=${connection.addresses.remote} laddr=${connection.addresses.local} fd=-1`,
    `name=${oneWord(session.name)} age=${secondsSince(session.createdMs)}`,
    `idle=${secondsSince(session.lastCommandMs)} flags=${flagsOf(session)} db=${session.databaseIndex}`,
    `sub=${subscriber.names.channel.size} psub=${subscriber.names.pattern.size} ssub=${subscriber.names.shard.size}`,
    `multi=${session.multi?.commands.length ?? -1} watch=${session.watched.size}`,
    'qbuf=0 qbuf-free=0 argv-mem=0 multi-mem=0 obl=0 oll=0 omem=0 tot-mem=0 events=r',
    `cmd=${session.lastCommand} user=${session.isDeclaredWorker ? 'worker' : 'default'} redir=${redirectIdOf(session)} resp=${session.version}`,
    `lib-name=${oneWord(library.name)} lib-ver=${oneWord(library.version)}`,
    `gateway=${oneWord(bytesOfText(context.name))}`,
  ];
  return `${fields.join(' ')}\n`;
}

function flagsOf({ subscriber, multi, isBlocked, tracker }: Session): string {
  const flags = [
    subscriber.count > 0 && 'P',
    multi !== undefined && 'x',
    isBlocked && 'b',
    tracker.options !== undefined && 't',
    tracker.isRedirectBroken && 'R',
  ];
  return flags.filter((flag) => flag !== false).join('') || 'N';
}

/** Sanitizes a name for CLIENT LIST, where a space would start a new field, and a newline a new client. */
function oneWord(text: Bytes): Bytes {
  return text.slice(0, 512).replaceAll(/[^!-~]/g, '_');
}
