/** All commands of the gateway. Their arity, flags and keys drive dispatch, MULTI, Lua and COMMAND. */
import { DATA_COMMANDS } from '../../evaluator/commands/data-commands.ts';
import { BLOCKING_COMMANDS } from './blocking-commands.ts';
import { DATABASE_COMMANDS } from './database-commands.ts';
import { HANDSHAKE_COMMANDS } from './handshake-commands.ts';
import { SERVER_COMMANDS } from './server-commands.ts';
import type { Command } from './session.ts';
import { SUBSCRIBER_COMMANDS } from './subscriber-commands.ts';
import { SURVEY_COMMANDS } from './survey-commands.ts';
import { TRANSACTION_COMMANDS } from './transaction-commands.ts';

/** `DATA_COMMANDS` must come first, because the other tables replace some of them to add a handler. */
export const COMMANDS: ReadonlyMap<string, Command> = new Map<string, Command>([
  ...DATA_COMMANDS,
  ...Object.entries(BLOCKING_COMMANDS),
  ...Object.entries(DATABASE_COMMANDS),
  ...Object.entries(HANDSHAKE_COMMANDS),
  ...Object.entries(SERVER_COMMANDS),
  ...Object.entries(SUBSCRIBER_COMMANDS),
  ...Object.entries(SURVEY_COMMANDS),
  ...Object.entries(TRANSACTION_COMMANDS),
]);
