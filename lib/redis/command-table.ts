/** All commands of the gateway. Their arity, flags and keys drive dispatch, MULTI, Lua and COMMAND. */
import { DATA_COMMANDS } from './commands/data-commands.ts';
import { DATABASE_COMMANDS } from './session/database-commands.ts';
import { HANDSHAKE_COMMANDS } from './session/handshake-commands.ts';
import { SERVER_COMMANDS } from './session/server-commands.ts';
import type { Command } from './session/session.ts';
import { TRANSACTION_COMMANDS } from './session/transaction-commands.ts';

/** A later entry replaces a data command only to add `serve` to it. */
export const COMMANDS: ReadonlyMap<string, Command> = new Map<string, Command>([
  ...DATA_COMMANDS,
  ...Object.entries(DATABASE_COMMANDS),
  ...Object.entries(HANDSHAKE_COMMANDS),
  ...Object.entries(SERVER_COMMANDS),
  ...Object.entries(TRANSACTION_COMMANDS),
]);
