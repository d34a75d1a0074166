/** Decides how a command runs: on the session, as a plain call, as a transaction, or later with EXEC. */
import { OutcomeUnknown, isShiplogError } from '../../client/index.ts';
import type { Words } from '../resp/command-parser.ts';
import { type Reply, ReplyError, bytesOfText } from '../resp/reply.ts';
import { nameOf, argumentsOf, fitsArity, wrongArity } from '../commands/command.ts';
import type { Session, SessionCommand } from './session.ts';
import { DATA_COMMANDS } from '../commands/data-commands.ts';
import { unknownCommand } from '../commands/unsupported.ts';
import { callPlainly } from '../store/plain-calls.ts';
import { DATABASE_COMMANDS } from './database-commands.ts';
import { HANDSHAKE_COMMANDS } from './handshake-commands.ts';
import { TRANSACTION_COMMANDS, addToMulti } from './transaction-commands.ts';

const SESSION_COMMANDS: ReadonlyMap<string, SessionCommand> = new Map(
  Object.entries({ ...HANDSHAKE_COMMANDS, ...TRANSACTION_COMMANDS, ...DATABASE_COMMANDS }),
);
const BEFORE_AUTH = new Set(['auth', 'hello', 'quit']);
const ENDING_MULTI = new Set(['exec', 'discard', 'quit']);
/** A pipeline need not be atomic. After this many attempts, its commands run one by one. */
const PIPELINE_ATTEMPTS_MAX = 5;

/** @throws OutcomeUnknown, for which Redis has no reply. Every other error becomes one. */
export async function executeCommand(session: Session, words: Words): Promise<Reply> {
  try {
    return await dispatch(session, words);
  } catch (error) {
    if (session.multi !== undefined) session.multi.isSpoiled = true;
    return errorReply(session, error);
  }
}

/** Returns whether a command may run in one transaction with its neighbours in a pipeline. */
export function joinsPipeline(session: Session, words: Words): boolean {
  const name = nameOf(words);
  const command = DATA_COMMANDS.get(name);
  if (!session.isAuthenticated || session.multi !== undefined || SESSION_COMMANDS.has(name)) return false;
  return command !== undefined && fitsArity(command, words);
}

/**
 * Runs commands as one transaction, which keeps their order and costs one sync.
 * @returns undefined if nothing was written, and the commands have to run one by one.
 * @throws OutcomeUnknown.
 */
export async function executePipeline(
  session: Session,
  pipeline: readonly Words[],
): Promise<Reply[] | undefined> {
  try {
    const commands = pipeline.map((words) => session.shared.scripts.resolve(words));
    return await session.queue.execute({ commands }, PIPELINE_ATTEMPTS_MAX);
  } catch (error) {
    if (error instanceof OutcomeUnknown) throw error;
    // A full disk or a token for reads refuses only some commands. A cluster that is away would time each one out.
    const isAway = isShiplogError(error) && error.status >= 500 && error.code !== 'disk-full';
    return isAway ? pipeline.map(() => errorReply(session, error)) : undefined;
  }
}

function dispatch(session: Session, words: Words): Reply | Promise<Reply> {
  const { multi, shared } = session;
  const name = nameOf(words);
  if (!session.isAuthenticated && !BEFORE_AUTH.has(name)) {
    throw new ReplyError('NOAUTH Authentication required.');
  }
  const sessionCommand = SESSION_COMMANDS.get(name);
  const command = sessionCommand ?? DATA_COMMANDS.get(name);
  if (command === undefined) throw session.refusal(unknownCommand(name));
  if (!fitsArity(command, words)) throw wrongArity(name);
  if (multi !== undefined && !ENDING_MULTI.has(name)) {
    if (!DATA_COMMANDS.has(name)) {
      throw session.refusal(`ERR Command '${name}' not allowed inside a transaction`);
    }
    return addToMulti(multi, shared.scripts.resolve(words));
  }
  if (sessionCommand !== undefined) return sessionCommand.run(session, argumentsOf(words));
  return executeAlone(session, shared.scripts.resolve(words));
}

async function executeAlone({ shared, database, queue }: Session, words: Words): Promise<Reply> {
  await shared.untilTurnEnds();
  // A plain write would spoil the attempts of the transactions on its key, so it joins them.
  const mayBePlain = nameOf(words) === 'get' || !queue.isBusy(words[1] ?? '');
  const reply = mayBePlain ? await callPlainly(database, words) : undefined;
  if (reply !== undefined) return reply;
  const replies = await queue.execute({ commands: [words] });
  return replies![0]!;
}

function errorReply({ shared }: Session, error: unknown): Reply {
  if (error instanceof ReplyError) return { error: error.message };
  if (error instanceof OutcomeUnknown || !isShiplogError(error)) throw error;
  shared.warnOnce(`the cluster has refused a command with the error ${error.code}`);
  return { error: bytesOfText(`ERR ${error.code}: ${error.message}`) };
}
