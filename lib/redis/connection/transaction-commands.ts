import { LIMITS } from '../../base/limits.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { type Words, sizeOfWords } from '../resp/command-parser.ts';
import { OK, type Reply, ReplyError } from '../resp/reply.ts';
import type { Session, SessionCommands } from './session.ts';

export const TRANSACTION_COMMANDS: SessionCommands = {
  multi: { arity: 1, run: begin },
  exec: { arity: 1, run: execute },
  discard: { arity: 1, run: discard },
  watch: { arity: -2, run: watch },
  unwatch: { arity: 1, run: reset },
};

function begin(session: Session): Reply {
  session.multi = { commands: [], bytes: 0, isSpoiled: false };
  return OK;
}

export function addToMulti(multi: NonNullable<Session['multi']>, words: Words): Reply {
  multi.bytes += sizeOfWords(words);
  if (multi.bytes > GATEWAY_LIMITS.commandBytesMax) {
    throw new ReplyError(`ERR the transaction has more than ${GATEWAY_LIMITS.commandBytesMax} bytes`);
  }
  multi.commands.push(words);
  return { status: 'QUEUED' };
}

async function execute(session: Session): Promise<Reply> {
  const { multi, watched } = session;
  if (multi === undefined) throw new ReplyError('ERR EXEC without MULTI');
  reset(session);
  if (multi.isSpoiled) throw new ReplyError('EXECABORT Transaction discarded because of previous errors.');
  return (await session.queue.execute({ commands: multi.commands, watched })) ?? { isNullArray: true };
}

function discard(session: Session): Reply {
  if (session.multi === undefined) throw new ReplyError('ERR DISCARD without MULTI');
  return reset(session);
}

async function watch({ database, watched }: Session, keys: Words): Promise<Reply> {
  const added = keys.filter((key) => !watched.has(key));
  const all = [...watched.keys(), ...added];
  if (all.length > LIMITS.batchOperationsMax || sizeOfWords(all) > GATEWAY_LIMITS.commandBytesMax) {
    throw new ReplyError('ERR the connection watches more keys than a transaction can have');
  }
  const { items } = await database.read(added);
  for (const [key, item] of items) watched.set(key, item?.position);
  return OK;
}

function reset(session: Session): Reply {
  session.multi = undefined;
  session.watched = new Map();
  return OK;
}
