/**
 * One connection to one Redis server. Arguments and replies are strings with one character per byte.
 *
 * A broken connection is never opened again. The server may have restarted or failed over, and a SCAN cursor
 * from before would then skip keys without any error.
 *
 * A client library would make a promise for each command, which costs several times as much as storing the key.
 */
import { once } from 'node:events';
import { type Socket, connect } from 'node:net';
import { connect as connectSecurely } from 'node:tls';
import { contextOf, isUnknownCa, reasonOf, serverNameOf } from '../../env/network/tls-client.ts';
import type { TlsCredentials } from '../../env/network/tls-credentials.ts';
import type { Clock } from '../../env/time/clock.ts';
import { type Bytes, bytesOfText } from '../evaluator/resp/reply.ts';
import { type RedisAddress, nameOf } from './redis-address.ts';
import { RedisRefusal, type ReplyHandlers, ReplyParser } from './reply-parser.ts';

/** The import sends only these commands. None of them writes, and none walks through all keys at once. */
export type RedisCommand =
  | readonly ['AUTH' | 'SELECT' | 'SCAN', ...Bytes[]]
  | readonly ['HSCAN' | 'SSCAN' | 'ZSCAN', key: Bytes, ...string[]]
  | readonly ['TYPE' | 'STRLEN' | 'GET' | 'PEXPIRETIME' | 'PTTL', key: Bytes]
  | readonly ['HLEN' | 'SCARD' | 'ZCARD' | 'HGETALL' | 'SMEMBERS', key: Bytes]
  | readonly ['HPEXPIRETIME', key: Bytes, 'FIELDS', count: string, ...Bytes[]]
  | readonly ['LLEN' | 'XLEN', key: Bytes]
  | readonly ['LRANGE' | 'XRANGE', key: Bytes, ...string[]]
  | readonly ['XINFO', 'STREAM' | 'GROUPS', key: Bytes]
  | readonly ['XINFO', 'CONSUMERS', key: Bytes, group: Bytes]
  | readonly ['XPENDING', key: Bytes, group: Bytes, ...string[]]
  | readonly ['ZRANGE', key: Bytes, '0', '-1', 'WITHSCORES']
  | readonly ['MEMORY', 'USAGE', key: Bytes, 'SAMPLES', '0']
  | readonly ['DBSIZE' | 'PING' | 'INFO']
  | readonly ['SUBSCRIBE', channel: string]
  | readonly ['HELLO', '2' | '3']
  | readonly ['CONFIG', 'GET', 'notify-keyspace-events']
  | readonly ['INFO', 'keyspace' | 'memory' | 'replication' | 'stats' | 'all']
  | readonly ['CLUSTER', 'SLOTS' | 'NODES']
  | readonly ['CLIENT', 'NO-TOUCH', 'ON']
  | readonly ['CLIENT', 'LIST']
  | readonly ['CLIENT', 'TRACKING', 'ON', 'BCAST', 'PREFIX', Bytes];

/** Only the export sends these commands. */
export type RedisWrite = readonly [
  (
    | ('SET' | 'HSET' | 'SADD' | 'ZADD' | 'HLEN' | 'SCARD' | 'ZCARD')
    | ('RPUSH' | 'XADD' | 'XSETID' | 'LLEN' | 'XLEN' | 'XGROUP' | 'XREADGROUP' | 'XCLAIM' | 'XDEL')
    | ('UNLINK' | 'RENAME' | 'EXPIRE' | 'PEXPIREAT' | 'PERSIST' | 'MULTI' | 'EXEC')
  ),
  ...Bytes[],
];

export interface RedisCredentials extends TlsCredentials {
  /** If true, any certificate of the server is accepted. */
  readonly isInsecure?: boolean;
}

export interface RedisTls {
  readonly credentials: RedisCredentials;
  /** The name that the server's certificate has to cover. */
  readonly host: string;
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

interface SentPipeline {
  readonly replies: unknown[];
  readonly count: number;
  readonly answered: PromiseWithResolvers<readonly unknown[]>;
}

const CONNECT_MS_MAX = 10_000;
const SILENCE_MS_MAX = 30_000;
/** The shortest `timeout` that Redis allows is one second. */
const KEEP_ALIVE_MS = 500;

export class RedisConnection implements Disposable {
  readonly #address: RedisAddress;
  readonly #socket: Socket;
  /** The pipelines that wait for replies, oldest first. */
  readonly #sent: SentPipeline[] = [];
  #failure: RedisError | undefined;
  #isConnected = false;

  /**
   * Connects, logs in and selects the database.
   * @throws RedisError
   */
  static async open(
    address: RedisAddress,
    tls: RedisTls | undefined,
    onPush: ReplyHandlers['onPush'] = () => {},
  ): Promise<RedisConnection> {
    const connection = new RedisConnection(address, tls, onPush);
    try {
      await connection.#handshake(tls === undefined ? 'connect' : 'secureConnect');
      return connection;
    } catch (error) {
      connection.close();
      throw error;
    }
  }

  private constructor(address: RedisAddress, tls: RedisTls | undefined, onPush: ReplyHandlers['onPush']) {
    const { host, port } = address;
    const socket =
      tls === undefined
        ? connect({ host, port })
        : connectSecurely({
            host,
            port,
            secureContext: contextOf(tls.credentials),
            servername: serverNameOf(tls.host),
            ...(tls.credentials.isInsecure === true && { rejectUnauthorized: false }),
          });
    const parser = new ReplyParser({
      onReply: (reply) => this.#takeReply(reply),
      // In RESP3, the reply to SUBSCRIBE is a push.
      onPush: (message) => (message[0] === 'subscribe' ? this.#takeReply(message) : onPush(message)),
    });
    this.#address = address;
    this.#socket = socket.setNoDelay().setTimeout(CONNECT_MS_MAX);
    socket.on('data', (chunk: Buffer) => {
      try {
        parser.push(chunk);
      } catch (error) {
        socket.destroy(error as Error);
      }
    });
    socket.on('timeout', () => {
      if (this.#isConnected && this.#sent.length === 0) return;
      socket.destroy(new Error(`it has not responded for ${socket.timeout! / 1_000} s`));
    });
    socket.on('error', (error) => this.#fail(error));
    socket.on('close', () => this.#fail(new Error('the connection is closed')));
  }

  /**
   * Sends a command and returns its reply.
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
    if (this.#failure !== undefined) throw this.#failure;
    if (commands.length === 0) return [];
    let request = '';
    for (const command of commands) {
      request += `*${command.length}\r\n`;
      for (const argument of command) request += `$${argument.length}\r\n${argument}\r\n`;
    }
    const answered = Promise.withResolvers<readonly unknown[]>();
    this.#sent.push({ replies: [], count: commands.length, answered });
    this.#socket.write(request, 'latin1');
    return answered.promise;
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
      if (reply instanceof RedisRefusal) throw this.errorOf(sent[index]!, reply);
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

  /** Keeps the server from closing this connection as idle. It sends no PING, because a live import counts those. */
  keepAlive(clock: Clock): void {
    clock.setTimer(KEEP_ALIVE_MS, () => {
      if (this.#socket.destroyed) return;
      // A write would restart the timeout of a pending command. The next command reports a broken connection.
      if (this.#sent.length === 0) this.tryCall(['DBSIZE']).catch(() => {});
      this.keepAlive(clock);
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  [Symbol.dispose](): void {
    this.close();
  }

  async #handshake(connected: 'connect' | 'secureConnect'): Promise<void> {
    const { user, password, database = 0 } = this.#address;
    await once(this.#socket, connected).catch(() => Promise.reject(this.#failure!));
    this.#isConnected = true;
    this.#socket.setTimeout(SILENCE_MS_MAX);
    if (user !== undefined) await this.call(['AUTH', bytesOfText(user), bytesOfText(password ?? '')]);
    else if (password !== undefined) await this.call(['AUTH', bytesOfText(password)]);
    const hello = await this.tryCall(['HELLO', '2']);
    if (Array.isArray(hello) && hello[hello.indexOf('mode') + 1] === 'sentinel') {
      throw new RedisError(
        'failed',
        `${nameOf(this.#address)} is a Sentinel, which has no keys: pass the URL of the primary, ` +
          'which SENTINEL MASTERS names',
      );
    }
    if (database !== 0) await this.call(['SELECT', String(database)]);
    // This keeps the import's reads from changing which keys Redis evicts. Servers before 7.2 refuse it.
    await this.tryCall(['CLIENT', 'NO-TOUCH', 'ON']);
  }

  #takeReply(reply: unknown): void {
    const sent = this.#sent[0];
    if (reply instanceof RedisRefusal) this.#failure ??= rejectionOf(this.#address, reply);
    if (sent === undefined || this.#failure !== undefined) {
      throw new Error((reply as RedisRefusal | null)?.message ?? 'it replies unasked');
    }
    if (sent.replies.push(reply) < sent.count) return;
    this.#sent.shift();
    sent.answered.resolve(sent.replies);
  }

  #fail(cause: Error): void {
    const what = this.#isConnected ? 'lost the connection to' : "can't connect to";
    this.#failure ??= new RedisError('unreachable', `${what} ${nameOf(this.#address)}: ${explain(cause)}`);
    for (const { answered } of this.#sent.splice(0)) answered.reject(this.#failure);
  }
}

/** A server that is full, or in protected mode, says so before or in place of its first reply, and hangs up. */
function rejectionOf(address: RedisAddress, { message }: RedisRefusal): RedisError | undefined {
  if (message.startsWith('ERR max number of clients')) {
    return new RedisError(
      'retryLater',
      `${nameOf(address)} is full, with its max number of clients: close some connections, or raise maxclients`,
    );
  }
  if (!/^DENIED .*protected mode/.test(message)) return undefined;
  return new RedisError(
    'noPermission',
    `${nameOf(address)} is in protected mode, and accepts only local connections: ` +
      'run this command on its machine, or give it a password',
  );
}

function explain(cause: NodeJS.ErrnoException): string {
  if (isUnknownCa(cause)) {
    return 'no trusted CA has signed its certificate; name its CA with --redis-ca-file, or skip the check with --redis-insecure';
  }
  if (cause.code === 'ERR_SSL_TLSV13_ALERT_CERTIFICATE_REQUIRED') {
    return 'it needs a client certificate: pass --redis-cert-file and --redis-key-file';
  }
  return reasonOf(cause);
}

function exitReasonOf(refusal: string): ExitReason {
  if (/^(WRONGPASS|NOPERM|DENIED|ERR invalid password)/.test(refusal)) return 'noPermission';
  return /^(LOADING|BUSY|MASTERDOWN|CLUSTERDOWN|MOVED|ASK)\b/.test(refusal) ? 'retryLater' : 'failed';
}
