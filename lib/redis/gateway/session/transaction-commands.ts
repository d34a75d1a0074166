import { messageOf } from '../../../base/errors.ts';
import { LIMITS } from '../../../base/limits.ts';
import { ALL_KEYS, argumentsOf, nameOf } from '../../evaluator/commands/command.ts';
import { DATA_COMMANDS, UNWATCH } from '../../evaluator/commands/data-commands.ts';
import { databaseAfter } from '../../evaluator/commands/select.ts';
import { writeTaskNote } from '../blocking/task-note.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { type Argv, sizeOfArgv } from '../../evaluator/resp/argv.ts';
import { OK, type Reply, ReplyError } from '../../evaluator/resp/reply.ts';
import type { TransactionResult } from '../../evaluator/run/evaluate.ts';
import { watchKeys } from '../store/watched-keys.ts';
import { pauseIn } from '../transactions/large-work.ts';
import { errorReply } from './error-reply.ts';
import { type Commands, type Multi, type Session, sessionCommand } from './session.ts';
import { mayBeTaskNote } from './worker-detection.ts';

const QUEUED: Reply = { status: 'QUEUED' };
const QUEUED_PER_TURN = 256;

export const TRANSACTION_COMMANDS: Commands = {
  multi: sessionCommand(1, begin),
  exec: sessionCommand(1, execute, 'ends_multi'),
  discard: sessionCommand(1, discard, 'ends_multi'),
  watch: { ...sessionCommand(-2, watch), keys: ALL_KEYS },
  unwatch: { ...UNWATCH, serve: endTransaction },
};

function begin(session: Session): Reply {
  session.multi = { commands: [], bytes: 0, isSpoiled: false, isPipelined: session.connection.hasMoreInput };
  return OK;
}

export function addToMulti(session: Session, multi: Multi, argv: Argv): Reply | Promise<Reply> {
  const bytes = multi.bytes + sizeOfArgv(argv);
  if (bytes > GATEWAY_LIMITS.commandBytesMax) {
    throw session.refusal(`ERR the transaction has more than ${GATEWAY_LIMITS.commandBytesMax} bytes`);
  }
  multi.bytes = bytes;
  // Queueing needs no I/O, so yield regularly, or a long block would starve other connections.
  const mayGoOn = multi.commands.push(argv) % QUEUED_PER_TURN !== 0;
  return mayGoOn ? QUEUED : session.context.untilTurnEnds().then(() => QUEUED);
}

async function execute(session: Session): Promise<Reply> {
  const { multi, watched } = session;
  if (multi === undefined) throw new ReplyError('ERR EXEC without MULTI');
  endTransaction(session);
  if (multi.isSpoiled) throw new ReplyError('EXECABORT Transaction discarded because of previous errors.');
  session.databaseIndexAfterExec = multi.commands.reduce(databaseAfter, session.databaseIndex);
  try {
    const replies = await runQueued(session, multi.commands, watched);
    if (replies === undefined) return { isNullArray: true };
    session.select(session.databaseIndexAfterExec);
    return replies;
  } catch (error) {
    // After a failed EXEC, phpredis 5 hangs, waiting for one reply per queued command, unless it has
    // pipelined the block. Other clients would take an array of errors for success, so close the connection
    // instead if it stays silent.
    const mayBePhpredis = !session.hasIntroducedItself && !multi.isPipelined;
    if (mayBePhpredis && multi.commands.length > 0) session.connection.endUnlessUsed(messageOf(error));
    throw error;
  } finally {
    session.databaseIndexAfterExec = undefined;
  }
}

/**
 * Runs the commands of a MULTI block. Keyless commands run first, so that EVALSHA finds a script from a
 * SCRIPT LOAD in the same block. CLIENT SETNAME and GETNAME run last, because an aborted transaction must not
 * change the name.
 */
async function runQueued(
  session: Session,
  queued: readonly Argv[],
  watched: Session['watched'],
): Promise<TransactionResult> {
  const { commands: table, scripts, followedCalls, clock } = session.context;
  const startMs = clock.monotonicMs();
  const { interrupted } = session.connection;
  if (session.workers.haveJustGotJob && mayBeTaskNote(queued) && watched.size === 0 && !interrupted.aborted) {
    const { database, version, caller } = session;
    const role = session.isDeclaredWorker ? 'declared' : 'worker';
    return writeTaskNote(queued, { database, version, role, interrupted, caller }, followedCalls);
  }
  const serve = async (argv: Argv): Promise<Reply> => {
    try {
      return await table.get(nameOf(argv))!.serve!(session, argumentsOf(argv));
    } catch (error) {
      return errorReply(session, error);
    }
  };
  const commands: Argv[] = [];
  const keylessReplies = new Map<number, Reply | undefined>();
  for (const [index, argv] of queued.entries()) {
    if (DATA_COMMANDS.has(nameOf(argv))) commands.push(scripts.resolve(argv));
    else keylessReplies.set(index, concernsClientName(argv) ? undefined : await serve(argv));
  }
  const pausing = pauseIn(clock, { startMs, itemCount: commands.length });
  if (pausing !== undefined) await pausing;
  const replies = await session.execute({ commands, watched });
  if (replies === undefined) return undefined;
  for (const [index, reply] of keylessReplies) {
    replies.splice(index, 0, reply === undefined ? await serve(queued[index]!) : reply);
  }
  return replies;
}

function concernsClientName(argv: Argv): boolean {
  return nameOf(argv) === 'client' && /^[gs]etname$/i.test(argv[1]!);
}

function discard(session: Session): Reply {
  if (session.multi === undefined) throw new ReplyError('ERR DISCARD without MULTI');
  return endTransaction(session);
}

async function watch(session: Session, keys: Argv): Promise<Reply> {
  const { caller, database, watched } = session;
  const added = keys.filter((key) => !watched.has(key));
  const all = [...watched.keys(), ...added];
  if (all.length > LIMITS.batchOperationsMax || sizeOfArgv(all) > GATEWAY_LIMITS.commandBytesMax) {
    throw new ReplyError('ERR the connection watches more keys than a transaction can have');
  }
  const watches = await caller.call('read', (options) => watchKeys(database, added, options));
  session.watchedBytes = sizeOfArgv(all);
  for (const [key, state] of watches) watched.set(key, state);
  return OK;
}

export function endTransaction(session: Session): Reply {
  session.multi = undefined;
  session.watched = new Map();
  session.watchedBytes = 0;
  return OK;
}
