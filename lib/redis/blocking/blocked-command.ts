import { type Blocking, argumentsOf, keysOf } from '../../evaluator/commands/command.ts';
import { dataCommandOf } from '../../evaluator/commands/data-commands.ts';
import type { Reply, RespVersion } from '../../evaluator/resp/reply.ts';
import type { Words } from '../../evaluator/resp/words.ts';
import type { Database } from '../store/database.ts';

/** A blocking command as all clients that send it share it, whatever their timeouts. */
export class BlockedCommand {
  readonly words: Words;
  readonly blocking: Blocking;
  readonly database: Database;
  readonly version: RespVersion;
  /**
   * A command that takes nothing first looks for its client alone, on any node. Its arguments may refer to the moment
   * of its arrival.
   */
  readonly isFirstLook: boolean;

  constructor(name: string, blocking: Blocking, database: Database, version: RespVersion, hasLooked = false) {
    this.words = [name, ...blocking.args];
    this.blocking = blocking;
    this.database = database;
    this.version = version;
    this.isFirstLook = !this.takes && !hasLooked;
  }

  get takes(): boolean {
    return this.blocking.undo !== undefined || this.blocking.delivers === true;
  }

  /** A delivery is for the client that has asked for it. If that client has left, the entry stays pending. */
  get isShared(): boolean {
    return !this.isFirstLook && this.blocking.delivers !== true;
  }

  /** Equal commands have the same name. */
  get lineName(): string {
    return JSON.stringify([this.database.layout.prefix, this.version, this.words]);
  }

  /** All keys of the command, also the destination of a move. */
  get keys(): Words {
    return keysOf(dataCommandOf(this.words), this.words);
  }

  /** The commands of one look. */
  get commands(): readonly Words[] {
    return [this.words, ...(this.blocking.pinning?.reads ?? [])];
  }

  /** Returns the command for all later looks. It gets the replies that the first look has had behind its nil. */
  afterFirstLook(replies: readonly Reply[]): BlockedCommand {
    const { pinning, ...blocking } = this.blocking;
    const args = pinning?.pin(replies) ?? argumentsOf(this.words);
    return new BlockedCommand(this.words[0]!, { ...blocking, args }, this.database, this.version, true);
  }
}
