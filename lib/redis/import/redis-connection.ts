/**
 * One connection to one Redis server. This file alone knows the client library.
 *
 * A broken connection is never opened again. The server may have restarted or failed over, and a SCAN cursor
 * from before would then skip keys without any error.
 */
import { isAscii } from 'node:buffer';
import { Redis, ReplyError } from 'ioredis';
import { KIB } from '../../base/limits.ts';
import { contextOf, isUnknownCa, reasonOf, serverNameOf } from '../../env/network/tls-client.ts';
import type { TlsCredentials } from '../../env/network/tls-credentials.ts';
import { type RedisAddress, nameOf } from './redis-address.ts';

/** The import sends only these commands. None of them writes, and none walks through all keys at once. */
export type RedisCommand =
  | readonly ['AUTH' | 'SELECT' | 'SCAN', ...string[]]
  | readonly ['HSCAN' | 'SSCAN' | 'ZSCAN', key: Buffer, ...string[]]
  | readonly ['TYPE' | 'STRLEN' | 'GET' | 'PEXPIRETIME' | 'PTTL', key: Buffer]
  | readonly ['HLEN' | 'SCARD' | 'ZCARD' | 'HGETALL' | 'SMEMBERS', key: Buffer]
  | readonly ['LLEN' | 'XLEN', key: Buffer]
  | readonly ['LRANGE' | 'XRANGE', key: Buffer, ...string[]]
  | readonly ['XINFO', 'STREAM' | 'GROUPS', key: Buffer]
  | readonly ['XINFO', 'CONSUMERS', key: Buffer, group: Buffer]
  | readonly ['XPENDING', key: Buffer, group: Buffer, ...string[]]
  | readonly ['ZRANGE', key: Buffer, '0', '-1', 'WITHSCORES']
  | readonly ['MEMORY', 'USAGE', key: Buffer, 'SAMPLES', '0']
  | readonly ['DBSIZE']
  | readonly ['HELLO', '2']
  | readonly ['CONFIG', 'GET', 'notify-keyspace-events']
  | readonly ['INFO', 'keyspace' | 'memory' | 'replication']
  | readonly ['CLUSTER', 'SLOTS' | 'NODES']
  | readonly ['CLIENT', 'NO-TOUCH', 'ON'];

/** Only the export sends these commands. Its keys and values may be any bytes. */
export type RedisWrite =
  | readonly ['SET' | 'HSET' | 'SADD' | 'ZADD' | 'HLEN' | 'SCARD' | 'ZCARD', ...Buffer[]]
  | readonly ['RPUSH' | 'XADD' | 'XSETID' | 'LLEN' | 'XLEN', ...Buffer[]]
  | readonly ['XGROUP' | 'XREADGROUP' | 'XCLAIM' | 'XDEL', ...Buffer[]]
  | readonly ['UNLINK' | 'RENAME' | 'EXPIRE' | 'PEXPIREAT' | 'PERSIST' | 'MULTI' | 'EXEC', ...Buffer[]];

export interface RedisTls {
  readonly credentials: TlsCredentials;
  /** The name that the server's certificate has to cover. */
  readonly host: string;
}

/** An error reply of the server. The connection is still usable. */
export class RedisRefusal {
  readonly message: string;

  constructor(message: string) {
    // Redis quotes the arguments of a command that it does not know, and those of AUTH are secret.
    this.message = message.replace(/,? with args beginning with[^]*/, '');
  }
}

/** Selects the command's exit code. */
type ExitReason = 'failed' | 'noPermission' | 'retryLater' | 'unreachable';

/** A failure on the side of Redis that ends the import or export. */
export class RedisError extends Error {
  readonly exitReason: ExitReason;

  constructor(exitReason: ExitReason, message: string) {
    super(message);
    this.exitReason = exitReason;
  }
}

const CONNECT_MS_MAX = 10_000;
const SILENCE_MS_MAX = 30_000;
const TEXT_BYTES_MAX = 1 * KIB;

export class RedisConnection {
  readonly #address: RedisAddress;
  readonly #client: Redis;
  /** The first error of the socket. It says more than the library's "Connection is closed". */
  #socketError: unknown;

  /**
   * Connects, logs in and selects the database.
   * @throws RedisError
   */
  static async open(address: RedisAddress, tls: RedisTls | undefined): Promise<RedisConnection> {
    const connection = new RedisConnection(address, tls);
    try {
      await connection.#handshake();
      return connection;
    } catch (error) {
      connection.close();
      throw error;
    }
  }

  private constructor(address: RedisAddress, tls: RedisTls | undefined) {
    this.#address = address;
    this.#client = new Redis({
      host: address.host,
      port: address.port,
      ...(tls !== undefined && {
        tls: { secureContext: contextOf(tls.credentials), servername: serverNameOf(tls.host) },
      }),
      lazyConnect: true,
      retryStrategy: null,
      enableOfflineQueue: false,
      enableReadyCheck: false,
      disableClientInfo: true,
      connectTimeout: CONNECT_MS_MAX,
      socketTimeout: SILENCE_MS_MAX,
    });
    this.#client.on('error', (error) => (this.#socketError ??= error));
  }

  /**
   * Sends a command and returns its reply, in which strings are Buffers.
   * @throws RedisError, also if the server refuses the command.
   */
  async call(command: RedisCommand | RedisWrite): Promise<unknown> {
    const reply = await this.tryCall(command);
    if (reply instanceof RedisRefusal) throw this.errorOf(command, reply);
    return reply;
  }

  /** Works like `call`, but returns a RedisRefusal if the server refuses the command. */
  async tryCall(command: RedisCommand | RedisWrite): Promise<unknown> {
    const [reply] = await this.pipeline([command]);
    return reply;
  }

  /**
   * Sends commands in one round trip. This is no transaction: the server serves other clients in between.
   * @returns a reply or a RedisRefusal for each command.
   * @throws RedisError if the connection breaks.
   */
  async pipeline(commands: readonly (RedisCommand | RedisWrite)[]): Promise<readonly unknown[]> {
    const pipeline = this.#client.pipeline();
    for (const [name, ...args] of commands) pipeline.callBuffer(name, args.map(asTextIfShort));
    const results = (await pipeline.exec()) ?? [];
    return results.map(([error, reply]) => {
      if (error === null) return reply;
      if (error instanceof ReplyError) return new RedisRefusal(error.message);
      throw this.#connectionError('lost the connection to', error);
    });
  }

  /**
   * Runs commands as one transaction, and returns their replies.
   * @throws RedisError, also if the server refuses one of them.
   */
  async transact(commands: readonly RedisWrite[]): Promise<readonly unknown[]> {
    // MULTI goes alone. If the server refused it within the pipeline, it would execute the commands one by one.
    await this.call(['MULTI']);
    const sent = [...commands, ['EXEC'] as const];
    const queued = await this.pipeline(sent);
    for (const [index, reply] of queued.entries()) {
      if (reply instanceof RedisRefusal) throw this.errorOf(sent[index]!, reply);
    }
    const replies = queued.at(-1) as readonly unknown[];
    for (const [index, reply] of replies.entries()) {
      if (reply instanceof Error) throw this.errorOf(sent[index]!, new RedisRefusal(reply.message));
    }
    return replies;
  }

  /** Returns the error with which a refused command ends the import or export. */
  errorOf([name]: RedisCommand | RedisWrite, { message }: RedisRefusal): RedisError {
    const server = nameOf(this.#address);
    if (message.startsWith('NOAUTH')) {
      return new RedisError('noPermission', `${server} needs a password: put it in REDISCLI_AUTH`);
    }
    return new RedisError(exitReasonOf(message), `${server} refused ${name}: ${message}`);
  }

  close(): void {
    this.#client.disconnect();
  }

  /** The library could log in and select by itself, but it would go on in database 0 if SELECT failed. */
  async #handshake(): Promise<void> {
    const { user, password, database = 0 } = this.#address;
    await this.#client.connect().catch((error: unknown) => {
      throw this.#connectionError("can't connect to", error);
    });
    if (user !== undefined) await this.call(['AUTH', user, password ?? '']);
    else if (password !== undefined) await this.call(['AUTH', password]);
    if (database !== 0) await this.call(['SELECT', String(database)]);
    // This keeps the import's reads from changing which keys Redis evicts. Servers before 7.2 refuse it.
    await this.tryCall(['CLIENT', 'NO-TOUCH', 'ON']);
  }

  #connectionError(what: string, error: unknown): RedisError {
    const cause = this.#socketError ?? error;
    return new RedisError('unreachable', `${what} ${nameOf(this.#address)}: ${this.#explain(cause)}`);
  }

  #explain(cause: unknown): string {
    if (isUnknownCa(cause)) {
      return 'no trusted CA has signed its certificate; name its CA with --redis-ca-file';
    }
    const { code, name } = cause as NodeJS.ErrnoException;
    if (name === 'ParserError') return 'it does not speak the protocol of Redis';
    if (code === 'ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED') {
      return 'it needs a client certificate: pass --redis-cert-file and --redis-key-file';
    }
    return reasonOf(cause);
  }
}

/** The library encodes a command much faster if it has no Buffer. ASCII has the same bytes either way. */
function asTextIfShort(argument: string | Buffer): string | Buffer {
  const isShortAscii = typeof argument !== 'string' && argument.length <= TEXT_BYTES_MAX && isAscii(argument);
  return isShortAscii ? argument.toString('latin1') : argument;
}

function exitReasonOf(refusal: string): ExitReason {
  if (/^(WRONGPASS|NOPERM|DENIED|ERR invalid password)/.test(refusal)) return 'noPermission';
  return /^(LOADING|BUSY|MASTERDOWN|CLUSTERDOWN|MOVED|ASK)\b/.test(refusal) ? 'retryLater' : 'failed';
}
