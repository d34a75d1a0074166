/** The commands with which clients set up a connection, test it and end it. */
import { hash, timingSafeEqual } from 'node:crypto';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { type Bytes, OK, type Reply, ReplyError, plainText } from '../../evaluator/resp/reply.ts';
import { type Arguments, syntaxError, wrongArity } from '../../evaluator/commands/command.ts';
import { PING, ping } from '../../evaluator/commands/data-commands.ts';
import { DatabaseOutOfRange, SELECT, parseDatabaseIndex } from '../../evaluator/commands/select.ts';
import { describeClient } from './client-description.ts';
import { REDIS_VERSION } from './info.ts';
import { type Commands, type Session, keylessCommand, sessionCommand } from './session.ts';
import { listClients } from './survey-commands.ts';
import { chooseCaching, describeTracking, redirectIdOf, setTracking } from './tracking-commands.ts';
import { endTransaction } from './transaction-commands.ts';

export const HANDSHAKE_COMMANDS: Commands = {
  hello: sessionCommand(-1, hello, 'no_auth'),
  auth: sessionCommand(-2, authenticate, 'no_auth'),
  select: { ...SELECT, serve: select },
  client: keylessCommand(-2, client),
  // READONLY and READWRITE are no-ops, because the gateway chooses between replica and primary by itself.
  readonly: sessionCommand(1, () => OK),
  readwrite: sessionCommand(1, () => OK),
  ping: { ...PING, serve: servePing },
  reset: sessionCommand(1, reset, 'no_auth', 'ends_multi'),
  quit: sessionCommand(-1, quit, 'no_auth', 'ends_multi'),
};

/** HELLO [2 | 3 [AUTH user password] [SETNAME name]] */
function hello(session: Session, [version = String(session.version), ...options]: Argv): Reply {
  if (version !== '2' && version !== '3') throw new ReplyError('NOPROTO unsupported protocol version');
  while (options.length > 0) {
    const option = options.shift()!;
    if (/^auth$/i.test(option) && options.length >= 2) authenticate(session, options.splice(0, 2));
    else if (/^setname$/i.test(option) && options.length >= 1) session.name = options.shift()!;
    else throw new ReplyError(`ERR Syntax error in HELLO option '${option}'`);
  }
  if (!session.isAuthenticated) {
    throw new ReplyError('NOAUTH HELLO needs its option AUTH, or an AUTH before it');
  }
  session.hasIntroducedItself = true;
  session.version = version === '3' ? 3 : 2;
  const facts = { server: 'redis', version: REDIS_VERSION, proto: session.version, id: session.id };
  return { map: Object.entries({ ...facts, mode: 'standalone', role: 'master', modules: [] }) };
}

function authenticate(session: Session, args: Argv): Reply {
  const password = session.context.password();
  if (args.length > 2) throw syntaxError();
  if (password === undefined && args.length === 1) {
    throw new ReplyError('ERR AUTH <password> called without any password configured for the default user.');
  }
  const refusal = 'WRONGPASS invalid username-password pair or user is disabled.';
  const user = args.at(-2) ?? 'default';
  // Check the name first, or its distinct error would reveal that the password was right.
  if (user !== 'default' && user !== 'worker') {
    const hint = 'has only the user "default", and "worker" for job workers: use one of these names, or none';
    // Don't log the user name: if the client's URL lacks the colon, the "name" is really the password.
    session.context.warn(`a Redis client sent an unknown user name; the gateway ${hint}`);
    throw new ReplyError(`${refusal} The gateway ${hint}.`);
  }
  const digestOf = (text: Bytes): Buffer => hash('sha256', text, 'buffer');
  const isRight = password === undefined || timingSafeEqual(digestOf(args.at(-1)!), digestOf(password));
  if (!isRight) throw new ReplyError(refusal);
  session.isAuthenticated = true;
  session.user = user;
  return OK;
}

function select(session: Session, [text]: Arguments): Reply {
  try {
    session.select(parseDatabaseIndex(text));
    return OK;
  } catch (error) {
    // Log a warning too, because phpredis hides this error and keeps using the previous database.
    if (error instanceof DatabaseOutOfRange) {
      session.context.warn(
        `a client has selected a database outside 0 to ${GATEWAY_LIMITS.databaseCount - 1}`,
      );
    }
    throw error;
  }
}

function client(session: Session, [subcommand, ...args]: Arguments): Reply | Promise<Reply> {
  switch (subcommand.toUpperCase()) {
    case 'ID':
      return session.id;
    case 'GETNAME':
      return session.name === '' ? null : session.name;
    case 'SETNAME':
      if ((args as Argv).length !== 1) throw wrongArity('client|setname');
      session.name = args[0];
      return OK;
    case 'INFO':
      session.lastCommand = 'client|info';
      return plainText(describeClient(session));
    case 'LIST':
      session.lastCommand = 'client|list';
      return listClients(session, args);
    case 'SETINFO':
      session.hasIntroducedItself = true;
      if (/^lib-name$/i.test(args[0] ?? '')) session.library.name = args[1] ?? '';
      if (/^lib-ver$/i.test(args[0] ?? '')) session.library.version = args[1] ?? '';
      return OK;
    // These are no-ops: the gateway has no `maxmemory-clients`, and a read does not delay eviction.
    case 'NO-EVICT':
    case 'NO-TOUCH':
      return OK;
    case 'TRACKING':
      return setTracking(session, args);
    case 'CACHING':
      return chooseCaching(session, args);
    case 'GETREDIR':
      return redirectIdOf(session);
    case 'TRACKINGINFO':
      return describeTracking(session);
    default:
      throw session.unknownSubcommand('CLIENT', subcommand);
  }
}

/**
 * PING fails while the cluster can't serve reads, except for subscribers and workers, which would give up
 * instead of waiting out the outage.
 */
async function servePing(session: Session, args: Argv): Promise<Reply> {
  const { subscriber, waitsInOutage } = session;
  if (subscriber.count === 0 && !waitsInOutage) await session.context.cluster.reads.check();
  const reply = ping(args);
  return session.onlyListens ? ['pong', args[0] ?? ''] : reply;
}

function reset(session: Session): Reply {
  session.context.subscriptions.clear(session.subscriber);
  session.tracker.stop();
  endTransaction(session);
  session.version = 2;
  session.databaseIndex = 0;
  session.name = '';
  session.user = 'default';
  session.isAuthenticated = session.context.password() === undefined;
  return { status: 'RESET' };
}

function quit(session: Session): Reply {
  session.context.subscriptions.clear(session.subscriber);
  session.connection.quit();
  return OK;
}
