/** SCAN and KEYS inside a transaction or a script, where they must reflect uncommitted writes. */
import type { Argv } from '../resp/argv.ts';
import type { Reply } from '../resp/reply.ts';
import type { Listing, ListingRequest, View } from '../view/view.ts';
import { type DataCommands, NO_KEYS, READ, parseInteger, syntaxError } from './command.ts';
import { Glob } from './glob.ts';

export const LISTING_COMMANDS = {
  scan: {
    arity: -2,
    flags: READ,
    keys: NO_KEYS,
    run: (view, args) => scanReply(list(view, parseScan(args))),
  },
  keys: { arity: 2, flags: READ, keys: NO_KEYS, run: (view, [pattern]) => list(view, { pattern }).keys },
} satisfies DataCommands;

/** SCAN cursor [MATCH pattern] [COUNT count] [TYPE type] */
export function parseScan([cursor, ...options]: Argv): ListingRequest {
  let pattern = '*';
  let type: string | undefined;
  for (let index = 0; index < options.length; index += 2) {
    const [name, value] = [options[index]!.toUpperCase(), options[index + 1]];
    if (value === undefined) throw syntaxError();
    if (name === 'MATCH') pattern = value;
    else if (name === 'TYPE') type = value.toLowerCase();
    else if (name !== 'COUNT' || parseInteger(value) < 1) throw syntaxError();
  }
  return { cursor: cursor!, pattern, type };
}

export function scanReply({ cursor, keys }: Listing): Reply {
  return [cursor, keys];
}

/** Keys with uncommitted writes appear only in a scan's last reply, and only if they still exist. */
function list(view: View, request: ListingRequest): Listing {
  const glob = new Glob(request.pattern);
  const { cursor, keys } = view.list(request);
  const writtenNames = view.writtenNames();
  const unchanged = keys.filter((key) => !writtenNames.has(key));
  if (cursor !== '0') return { cursor, keys: unchanged };
  const written = [...writtenNames]
    .filter((key) => view.has(key) && glob.matches(key))
    .filter((key) => request.type === undefined || view.typeOf(key) === request.type);
  return { cursor, keys: [...unchanged, ...written] };
}
