/** The commands with which clients set up a connection, and ask what they are talking to. */
import { hash, timingSafeEqual } from 'node:crypto';
import { GATEWAY_LIMITS } from '../limits.ts';
import type { Words } from '../resp/command-parser.ts';
import { type Bytes, OK, type Reply, ReplyError } from '../resp/reply.ts';
import { type Arguments, parseInteger, syntaxError, wrongArity } from '../commands/command.ts';
import type { Session, SessionCommands } from './session.ts';
import { ping } from '../commands/data-commands.ts';
import { Glob } from '../store/glob.ts';

/** Libraries choose their commands by this version. Valkey states the same one. */
const REDIS_VERSION = '7.2.4';
const SETTINGS = {
  save: '',
  appendonly: 'yes',
  databases: String(GATEWAY_LIMITS.databaseCount),
  maxmemory: '0',
  'maxmemory-policy': 'noeviction',
};

export const HANDSHAKE_COMMANDS: SessionCommands = {
  hello: { arity: -1, run: hello },
  auth: { arity: -2, run: authenticate },
  select: { arity: 2, run: select },
  client: { arity: -2, run: client },
  ping: { arity: -1, run: (_session, args) => ping(args) },
  info: { arity: -1, run: info },
  config: { arity: -2, run: config },
  // With an empty list of commands, tools fall back on their own.
  command: {
    arity: -1,
    run: (_session, [what]: Words) =>
      what?.toUpperCase() === 'DOCS' ? { error: 'ERR the gateway has no docs of its commands' } : [],
  },
  quit: { arity: -1, run: quit },
};

function hello(session: Session, [version = String(session.version), ...options]: Words): Reply {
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
  session.version = version === '3' ? 3 : 2;
  const facts = { server: 'redis', version: REDIS_VERSION, proto: session.version, id: session.id };
  return { map: Object.entries({ ...facts, mode: 'standalone', role: 'master', modules: [] }) };
}

function authenticate(session: Session, args: Words): Reply {
  const { password } = session.shared;
  if (args.length > 2) throw syntaxError();
  if (password === undefined && args.length === 1) {
    throw new ReplyError('ERR AUTH <password> called without any password configured for the default user.');
  }
  const digestOf = (text: Bytes): Buffer => hash('sha256', text, 'buffer');
  const isRight = password === undefined || timingSafeEqual(digestOf(args.at(-1)!), digestOf(password));
  if (!isRight || (args.at(-2) ?? 'default') !== 'default') {
    throw new ReplyError('WRONGPASS invalid username-password pair or user is disabled.');
  }
  session.isAuthenticated = true;
  return OK;
}

function select(session: Session, [text]: Arguments): Reply {
  const index = Number(parseInteger(text));
  if (index < 0 || index >= GATEWAY_LIMITS.databaseCount) {
    throw new ReplyError('ERR DB index is out of range');
  }
  if (session.watched.size > 0 && index !== session.databaseIndex) {
    throw session.refusal('ERR a transaction stays in one database: UNWATCH before SELECT');
  }
  session.databaseIndex = index;
  return OK;
}

function client(session: Session, [subcommand, ...args]: Arguments): Reply {
  switch (subcommand.toUpperCase()) {
    case 'ID':
      return session.id;
    case 'GETNAME':
      return session.name === '' ? null : session.name;
    case 'SETNAME':
      if ((args as Words).length !== 1) throw wrongArity('client|setname');
      session.name = args[0];
      return OK;
    case 'INFO':
      return `id=${session.id} name=${session.name} db=${session.databaseIndex} resp=${session.version}\n`;
    // These change nothing here, because the gateway lists no clients and evicts no keys.
    case 'SETINFO':
    case 'NO-EVICT':
    case 'NO-TOUCH':
      return OK;
    default:
      throw session.unknownSubcommand('CLIENT', subcommand);
  }
}

function info({ shared }: Session, wanted: Words): Reply {
  const sections = {
    Server: [`redis_version:${REDIS_VERSION}`, 'redis_mode:standalone', `shiplog_version:${shared.version}`],
    Memory: ['maxmemory:0', 'maxmemory_policy:noeviction'],
    Persistence: ['loading:0'],
    Replication: ['role:master'],
    Cluster: ['cluster_enabled:0'],
  };
  const names = wanted.map((name) => name.toLowerCase());
  const wantsAll =
    names.length === 0 || names.some((name) => ['all', 'default', 'everything'].includes(name));
  return Object.entries(sections)
    .filter(([name]) => wantsAll || names.includes(name.toLowerCase()))
    .map(([name, lines]) => [`# ${name}`, ...lines, ''].join('\r\n'))
    .join('\r\n');
}

function config(session: Session, [subcommand, ...patterns]: Arguments): Reply {
  if (subcommand.toUpperCase() !== 'GET') throw session.unknownSubcommand('CONFIG', subcommand);
  const isWanted = (name: string): boolean =>
    patterns.some((pattern) => new Glob(pattern.toLowerCase()).matches(name));
  return { map: Object.entries(SETTINGS).filter(([name]) => isWanted(name)) };
}

function quit(session: Session): Reply {
  session.isEnding = true;
  return OK;
}
