/**
 * Decides how a command runs: through its own handler, as a transaction of its own, in one transaction with
 * other pipelined commands, or queued until EXEC.
 */
import { checkDecodable } from '../../evaluator/view/size-limit.ts';
import { decodeString, typeOf } from '../../evaluator/stored/stored-value.ts';
import { argumentsOf, fitsArity, keysOf, nameOf, wrongArity } from '../../evaluator/commands/command.ts';
import { dataCommandOf } from '../../evaluator/commands/data-commands.ts';
import { isPop } from '../../evaluator/commands/pops.ts';
import { isFeatureProbe, unknownCommand } from '../../evaluator/commands/unsupported.ts';
import { isUnknownOutcome } from '../caller.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { type Bytes, type Reply, ReplyError, isErrorReply, isNil } from '../../evaluator/resp/reply.ts';
import { evaluate } from '../../evaluator/run/evaluate.ts';
import type { Rows, StoredItem } from '../../evaluator/view/view.ts';
import { executeInParts } from './bulk-commands.ts';
import { errorReply } from './error-reply.ts';
import { retryInOutage } from './outage-retries.ts';
import type { Command, Session } from './session.ts';
import { checkListening } from './subscriber-commands.ts';
import { addToMulti } from './transaction-commands.ts';

/**
 * Executes one command. Every error except a programming error becomes an error reply. Closing the connection
 * instead would make many clients send the command again.
 */
export async function executeCommand(session: Session, argv: Argv): Promise<Reply> {
  try {
    return await dispatch(session, argv);
  } catch (error) {
    if (session.multi !== undefined) session.multi.isSpoiled = true;
    return errorReply(session, error);
  }
}

/** Returns whether a command may run in one transaction with the adjacent commands of a pipeline. */
export function joinsPipeline(session: Session, argv: Argv): boolean {
  if (!session.isAuthenticated || session.multi !== undefined || session.onlyListens) return false;
  // CLIENT CACHING applies only to the next command, so that command must run alone.
  if (session.tracker.hasCachingChoice) return false;
  const command = session.context.commands.get(nameOf(argv));
  return command !== undefined && command.serve === undefined && fitsArity(command, argv);
}

/**
 * Runs pipelined commands as one transaction, which preserves their order and needs only one disk sync.
 * @returns undefined if the transaction failed without writing. Retry the commands in smaller groups then.
 */
export async function executePipeline(
  session: Session,
  pipeline: readonly Argv[],
): Promise<Reply[] | undefined> {
  try {
    if (pipeline.every(readsOnlyValues)) {
      // Cache hits need no I/O, so yield to the event loop. Otherwise a long pipeline would starve other
      // connections.
      if (session.connection.hasMoreInput) await session.context.untilTurnEnds();
      const replies = repliesFromCopies(session, pipeline);
      if (replies !== undefined) {
        session.caller.noteProgress();
        return replies;
      }
    }
    const commands = pipeline.map((argv) => session.context.scripts.resolve(argv));
    return await session.execute({ commands, isDivisible: true });
  } catch (error) {
    // One command can make the whole pipeline fail, such as a SET among GETs with a read-only token. Return
    // undefined, so that the caller retries the commands in smaller groups. But if the pipeline may already
    // have written, a retry could write twice, so every command gets the error.
    return isUnknownOutcome(error) ? pipeline.map(() => errorReply(session, error)) : undefined;
  }
}

function dispatch(session: Session, argv: Argv): Reply | Promise<Reply> {
  const { multi, context } = session;
  const name = nameOf(argv);
  const command = context.commands.get(name);
  if (!session.isAuthenticated && command?.flags.includes('no_auth') !== true) {
    throw new ReplyError('NOAUTH Authentication required.');
  }
  if (command === undefined) {
    throw isFeatureProbe(argv) ? new ReplyError(unknownCommand(name)) : session.refusal(unknownCommand(name));
  }
  if (!fitsArity(command, argv)) throw wrongArity(name);
  checkListening(session, argv);
  if (multi !== undefined && !command.flags.includes('ends_multi')) {
    if (command.flags.includes('no_multi')) {
      throw session.refusal(`ERR Command '${name}' not allowed inside a transaction`);
    }
    // Cache an EVAL's script as soon as MULTI queues it, so that EVALSHA can find it. A script that is too
    // large is thus rejected now, rather than at EXEC.
    context.scripts.resolve(argv);
    return addToMulti(session, multi, argv);
  }
  if (command.flags.includes('blocking')) return serveBlocking(session, command, argv);
  if (command.serve !== undefined) {
    const serve = (): Reply | Promise<Reply> => command.serve!(session, argumentsOf(argv));
    // If the client is configured as a job queue worker, retry its command during a cluster outage. EXEC is
    // excluded, because its handler empties the MULTI queue and so can't run twice. It does its own retries.
    return session.isDeclaredWorker && name !== 'exec' ? retryInOutage(session, serve) : serve();
  }
  if ('readsOneValue' in command && !session.waitsInOutage) return readOneValue(session, argv);
  if (name === 'mget') {
    return repliesFromCopies(session, [argv])?.[0] ?? executeInParts(session, command, argv);
  }
  if (command.flags.includes('divisible')) return executeInParts(session, command, argv);
  return session.execute({ commands: [context.scripts.resolve(argv)] }).then((replies) => replies![0]!);
}

/**
 * Runs a blocking command, such as BRPOP or XREAD BLOCK. A client that blocks is probably a job-queue worker,
 * so this function also grants two privileges:
 * - During a cluster outage, the connection's commands wait instead of failing.
 * - Each successful pop permits one write while storage is full, so that the worker can put the job back.
 */
async function serveBlocking(session: Session, command: Command, argv: Argv): Promise<Reply> {
  const { queueUse, workers, connection } = session;
  const args = argumentsOf(argv);
  queueUse.hasBlocked ||= dataCommandOf(argv).blocks!(args) !== undefined;
  if (!isPop(argv)) return command.serve!(session, args);
  queueUse.notePop(keysOf(dataCommandOf(argv), argv));
  workers.add(connection.interrupted);
  const reply = await command.serve!(session, args);
  if (!isNil(reply) && !isErrorReply(reply)) workers.noteJob();
  return reply;
}

/**
 * The fast path for a single-key read such as GET, the most common kind of command. It bypasses the
 * transaction queue, and replies synchronously if the key is in the near cache.
 */
function readOneValue(session: Session, argv: Argv): Reply | Promise<Reply> {
  const { context, caller, database } = session;
  const key = argv[1]!;
  const copy = database.peek([key])?.[0];
  if (copy !== undefined) return replyFrom(copy.item, session, argv, context.decodeCache);
  return context
    .untilTurnEnds()
    .then(() => caller.wait(() => database.get(key)))
    .then((item) => replyFrom(item, session, argv));
}

/** Builds the reply to a single-key read from the key's stored value. GET bypasses the command evaluator. */
function replyFrom(
  item: StoredItem | undefined,
  session: Session,
  argv: Argv,
  decoder?: Rows['decoder'],
): Reply | Promise<Reply> {
  if (isGet(argv)) return replyOfGet(item, session);
  const replies = repliesFrom(new Map([[argv[1]!, item]]), session, [argv], decoder);
  if (replies !== undefined) return replies[0]!;
  return session.execute({ commands: [argv] }).then((queued) => queued![0]!);
}

function isGet(argv: Argv): boolean {
  return nameOf(argv) === 'get';
}

function replyOfGet(item: StoredItem | undefined, { context }: Session): Reply {
  context.stats.counts[item === undefined ? 'misses' : 'hits'] += 1;
  return item === undefined ? null : decodeString(item.value);
}

function readsOnlyValues(argv: Argv): boolean {
  return dataCommandOf(argv).readsOneValue === true || nameOf(argv) === 'mget';
}

/**
 * The fast path for MGET and pipelined reads, which web applications send often. Answers them from the near
 * cache, bypassing the transaction queue. Returns undefined unless all the data is cached.
 */
function repliesFromCopies(session: Session, commands: readonly Argv[]): Reply[] | undefined {
  const { context, database } = session;
  const hasOnlyGets = commands.every(isGet);
  const keys = hasOnlyGets
    ? commands.map((argv) => argv[1]!)
    : commands.flatMap((argv) => keysOf(dataCommandOf(argv), argv));
  const copies = database.peek(keys);
  if (copies === undefined) return undefined;
  // Fast path: if all commands are GETs of small strings, reply directly with the cached values. Any other
  // value could cause WRONGTYPE or exceed the reply size limit, so it goes through the evaluator, which
  // handles those errors.
  const bytesMax = GATEWAY_LIMITS.outputBytesMax / commands.length;
  const isSmallString = (value = ''): boolean => value.length <= bytesMax && typeOf(value) === 'string';
  if (hasOnlyGets && copies.every(({ item }) => isSmallString(item?.value))) {
    return copies.map(({ item }) => replyOfGet(item, session));
  }
  const items = new Map<Bytes, StoredItem | undefined>();
  keys.forEach((key, index) => items.set(key, copies[index]!.item));
  if (commands.length > 1) checkDecodable({ items, nowMs: 0 });
  return repliesFrom(items, session, commands, context.decodeCache);
}

/**
 * Evaluates read commands on values that are already fetched. Returns undefined if they need a page of a
 * large collection that is not cached. The commands must then go through the transaction queue, which fetches
 * pages and handles concurrent changes to them.
 */
function repliesFrom(
  items: Rows['items'],
  { context, database }: Session,
  commands: readonly Argv[],
  decoder: Rows['decoder'],
): Reply[] | undefined {
  const { pageCache, scoreCache } = context;
  // These commands only read, so `isAllowed` and `leafBytes`, which control writes, get dummy values.
  // `prefix` must be real: `scoreCache` uses it to tell apart sorted sets in different databases.
  const paging = { isAllowed: false, leafBytes: 0, prefix: database.layout.prefix };
  const rows = { items, nowMs: 0, pages: pageCache, isMainThread: true, decoder, scoreCache, paging };
  const { results, missingPages, reports } = evaluate([{ commands }], rows);
  if (missingPages.size > 0) return undefined;
  context.stats.noteReads(reports[0]!);
  return results[0];
}
