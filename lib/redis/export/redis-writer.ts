/**
 * Writes keys to a Redis server, so that its clients see each key either as it was or complete, with its deadline.
 *
 * Keys go in transactions of bounded size. A collection that is too large for one command, or a stream with consumer
 * groups, grows under a temporary name, and a transaction renames it.
 */
import { KIB } from '../../base/limits.ts';
import type { MarkedType } from '../../protocol/collection-mark.ts';
import { quotedKey } from '../evaluator/stored/stored-value.ts';
import type { Bytes } from '../evaluator/resp/reply.ts';
import { type RedisConnection, RedisError, type RedisWrite } from '../import/redis-connection.ts';
import type { RedisRefusal } from '../import/reply-parser.ts';
import type { CollectionContent, GatewayEntry, MemberArguments } from './gateway-entries.ts';
import { GroupCopy } from './group-copy.ts';

const ADD_COMMANDS = { hash: 'HSET', set: 'SADD', zset: 'ZADD', list: 'RPUSH' } as const;
const COUNT_COMMANDS = { hash: 'HLEN', set: 'SCARD', zset: 'ZCARD', list: 'LLEN', stream: 'XLEN' } as const;
/** XADD makes an empty stream from these arguments. */
const VANISHING_ENTRY = ['MAXLEN', '0', '0-1', '', ''];
/** A command or a transaction ends when it has reached this size, since Redis serves no other client during it. */
const STEP_BYTES = 256 * KIB;
/** Each argument counts as this much larger, which bounds their number too. */
const ARGUMENT_BYTES = 64;
/** If the export is killed, Redis removes the temporary key after this time. */
const TEMPORARY_SECONDS = '3600';

export class RedisWriter {
  readonly #connection: RedisConnection;
  readonly #temporarySuffix: string;
  #pending = { commands: [] as RedisWrite[], keyCount: 0, bytes: 0 };
  #keyCount = 0;
  #countsRefusal: RedisRefusal | undefined;

  /** @param id keeps the temporary keys of this export apart from all other keys. */
  constructor(connection: RedisConnection, id: string) {
    this.#connection = connection;
    this.#temporarySuffix = `~shiplog-export-${id}`;
  }

  /** The number of keys that Redis has confirmed. */
  get keyCount(): number {
    return this.#keyCount;
  }

  /** The key may wait for `flush`. @throws RedisError, or the error of a damaged collection. */
  async write(entry: GatewayEntry): Promise<void> {
    const { key, expiresAtMs } = entry;
    const commands: RedisWrite[] =
      entry.type === 'string'
        ? [command('SET', [key, entry.value])]
        : await this.#prepareCollection(key, entry);
    if (expiresAtMs !== undefined) commands.push(command('PEXPIREAT', [key, String(expiresAtMs)]));
    this.#pending.commands.push(...commands);
    this.#pending.keyCount += 1;
    for (const args of commands) this.#pending.bytes += sizeOf(args);
    // A temporary key is renamed at once, so that a later failure does not leave it behind.
    if (this.#pending.bytes >= STEP_BYTES || commands[0]![0] === 'RENAME') await this.flush();
  }

  /** @throws RedisError */
  async flush(): Promise<void> {
    const { commands, keyCount } = this.#pending;
    this.#pending = { commands: [], keyCount: 0, bytes: 0 };
    await this.#connection.transact(commands);
    this.#keyCount += keyCount;
  }

  /** Returns the commands that replace the key. For a large collection, it first fills the temporary key. */
  async #prepareCollection(key: Bytes, content: CollectionContent): Promise<RedisWrite[]> {
    const { type, members, lastId, groups } = content;
    const groupCopy = groups && new GroupCopy(groups);
    const temporary = key + this.#temporarySuffix;
    const ending = lastId === undefined ? [] : [command('XSETID', [key, lastId])];
    let step: MemberArguments[] = [];
    let bytes = 0;
    let memberCount = 0;
    let usesTemporary = groupCopy !== undefined;
    try {
      for (const args of groupCopy?.withPlaceholders(members) ?? members) {
        if (bytes >= STEP_BYTES) {
          usesTemporary = true;
          await this.#add(temporary, type, step);
          step = [];
          bytes = 0;
        }
        step.push(args);
        bytes += sizeOf(args);
        memberCount += 1;
      }
      if (!usesTemporary) return [command('UNLINK', [key]), ...addCommands(key, type, step), ...ending];
      // A Redis that is short of memory may have evicted the temporary key between two steps.
      if ((await this.#add(temporary, type, step)) !== memberCount) {
        const message = `Redis has lost members of ${quotedKey(key)} during the export: raise its maxmemory`;
        throw new RedisError('failed', message);
      }
      if (groupCopy !== undefined) await this.#addGroups(temporary, lastId!, groupCopy);
      return [command('RENAME', [temporary, key]), command('PERSIST', [key]), ...ending];
    } catch (error) {
      // The first error says more than one of this call, and the key has a deadline.
      if (usesTemporary) await this.#connection.tryCall(command('UNLINK', [temporary])).catch(() => {});
      throw error;
    }
  }

  async #addGroups(temporary: Bytes, lastId: Bytes, groupCopy: GroupCopy): Promise<void> {
    let step: RedisWrite[] = [];
    let bytes = 0;
    for (const [name, ...args] of groupCopy.commands(temporary, lastId, await this.#hasCounts())) {
      step.push(command(name, args));
      bytes += sizeOf(args);
      if (bytes < STEP_BYTES) continue;
      await this.#connection.transact(step);
      [step, bytes] = [[], 0];
    }
    await this.#connection.transact(step);
  }

  /** Redis before 7.0 refuses the option, and a later one misses the key. */
  async #hasCounts(): Promise<boolean> {
    const probe = command('XSETID', [`${this.#temporarySuffix}-absent`, '0-0', 'ENTRIESADDED', '0']);
    this.#countsRefusal ??= (await this.#connection.tryCall(probe)) as RedisRefusal;
    return !/wrong number of arguments|syntax error/.test(this.#countsRefusal.message);
  }

  /** Returns the number of members that the temporary key has now. */
  async #add(temporary: Bytes, type: MarkedType, members: readonly MemberArguments[]): Promise<unknown> {
    const replies = await this.#connection.transact([
      ...addCommands(temporary, type, members),
      command('EXPIRE', [temporary, TEMPORARY_SECONDS]),
      command(COUNT_COMMANDS[type], [temporary]),
    ]);
    return replies.at(-1);
  }
}

function addCommands(key: Bytes, type: MarkedType, members: readonly MemberArguments[]): RedisWrite[] {
  if (type !== 'stream') return [command(ADD_COMMANDS[type], [key, ...members.flat()])];
  return (members.length > 0 ? members : [VANISHING_ENTRY]).map((args) => command('XADD', [key, ...args]));
}

function command(name: RedisWrite[0], args: readonly Bytes[]): RedisWrite {
  return [name, ...args];
}

function sizeOf(args: readonly Bytes[]): number {
  return args.reduce((bytes, arg) => bytes + ARGUMENT_BYTES + arg.length, 0);
}
