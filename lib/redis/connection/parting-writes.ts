/**
 * Keeps the writes of clients that have closed their side ahead of later writes.
 *
 * A client that sends and half-closes, as `nc` does, looks like one that has given up very soon. Its commands have
 * to run, but the same client may already send newer values on another connection. Those wait here.
 */
import { COMMANDS } from '../command-table.ts';
import { keysOf, nameOf } from '../commands/command.ts';
import type { Words } from '../resp/command-parser.ts';
import type { Bytes } from '../resp/reply.ts';

/** A flush or a script may write any key. Keys of different databases are not told apart. */
type WrittenKeys = ReadonlySet<Bytes> | 'any';

export class PartingWrites {
  readonly #byConnection = new Map<object, { keys: WrittenKeys; ended: PromiseWithResolvers<void> }>();

  get isEmpty(): boolean {
    return this.#byConnection.size === 0;
  }

  add(connection: object, commands: readonly Words[]): void {
    const keys = keysWrittenBy(commands);
    if (keys !== undefined) this.#byConnection.set(connection, { keys, ended: Promise.withResolvers() });
  }

  remove(connection: object): void {
    this.#byConnection.get(connection)?.ended.resolve();
    this.#byConnection.delete(connection);
  }

  /** Returns the ends of the connections that these commands have to wait for. */
  aheadOf(connection: object, commands: readonly Words[]): Promise<void>[] {
    const wanted = keysWrittenBy(commands);
    if (wanted === undefined) return [];
    const ends = [];
    for (const [other, { keys, ended }] of this.#byConnection) {
      // A parting connection waits only for those that parted before it, so no two wait for each other.
      if (other === connection) break;
      if (overlap(wanted, keys)) ends.push(ended.promise);
    }
    return ends;
  }
}

function overlap(some: WrittenKeys, others: WrittenKeys): boolean {
  return some === 'any' || others === 'any' || [...some].some((key) => others.has(key));
}

function keysWrittenBy(commands: readonly Words[]): WrittenKeys | undefined {
  const keys = new Set<Bytes>();
  for (const words of commands) {
    const command = COMMANDS.get(nameOf(words));
    if (command?.flags.includes('write') !== true) continue;
    const named = keysOf(command, words);
    if (named.length === 0 || command.flags.includes('script_runner')) return 'any';
    for (const key of named) keys.add(key);
  }
  return keys.size === 0 ? undefined : keys;
}
