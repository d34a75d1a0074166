import type { Words } from '../resp/command-parser.ts';
import { type Bytes, type Reply, ReplyError, type RespVersion } from '../resp/reply.ts';
import type { Arguments, Arity } from '../commands/command.ts';
import type { ScriptCache } from '../lua/script-cache.ts';
import type { Database } from '../store/database.ts';
import type { KeyScans } from '../store/key-scans.ts';
import type { TransactionQueue, TransactionQueueParts } from '../transactions/transaction-queue.ts';

/** What all connections of a gateway share. */
export interface Shared extends TransactionQueueParts {
  readonly version: string;
  readonly password: Bytes | undefined;
  readonly databases: readonly { readonly database: Database; readonly queue: TransactionQueue }[];
  readonly scripts: ScriptCache;
  readonly scans: KeyScans;
  /** Resolves for all connections at once, after each has got its input. The client then gathers their calls. */
  readonly untilTurnEnds: () => Promise<void>;
}

/** A command that needs the connection or a whole database, and so can't be part of a transaction. */
export interface SessionCommand extends Arity {
  readonly run: (session: Session, args: Arguments) => Reply | Promise<Reply>;
}

export type SessionCommands = Readonly<Record<string, SessionCommand>>;

/** The state of one connection. */
export class Session {
  readonly shared: Shared;
  readonly id: number;
  version: RespVersion = 2;
  databaseIndex = 0;
  name: Bytes = '';
  isAuthenticated: boolean;
  /** If true, the connection ends after the replies so far. */
  isEnding = false;
  watched = new Map<Bytes, string | undefined>();
  /** The commands since MULTI. A refused command spoils them all. */
  multi: { readonly commands: Words[]; bytes: number; isSpoiled: boolean } | undefined;

  constructor(shared: Shared, id: number) {
    this.shared = shared;
    this.id = id;
    this.isAuthenticated = shared.password === undefined;
  }

  get database(): Database {
    return this.shared.databases[this.databaseIndex]!.database;
  }

  get queue(): TransactionQueue {
    return this.shared.databases[this.databaseIndex]!.queue;
  }

  /** Logs, once for the gateway, that a client wants something that is not there. Returns the error to throw. */
  refusal(message: Bytes): ReplyError {
    this.shared.warnOnce(message);
    return new ReplyError(message);
  }

  unknownSubcommand(name: string, subcommand: Bytes): ReplyError {
    return this.refusal(
      `ERR unknown subcommand '${subcommand.slice(0, 64)}': Shiplog's gateway lacks it for ${name}`,
    );
  }
}
