/** CONFIG GET, and CONFIG SET of the one setting that clients may change. */
import { messageOf } from '../../../base/errors.ts';
import { type Arguments, wrongArity } from '../../evaluator/commands/command.ts';
import { Glob } from '../../evaluator/commands/glob.ts';
import type { Argv } from '../../evaluator/resp/argv.ts';
import { OK, type Reply, ReplyError } from '../../evaluator/resp/reply.ts';
import { EventFlags } from '../../protocol/event-flags.ts';
import { GATEWAY_LIMITS } from '../limits.ts';
import { channelRefusalOf } from './publishing.ts';
import type { Session } from './session.ts';

const EVENTS = 'notify-keyspace-events';
/** Monitors look their settings up in the reply, and fail if one is missing. Each value is true of a gateway. */
const SETTINGS = {
  save: '',
  appendonly: 'yes',
  databases: String(GATEWAY_LIMITS.databaseCount),
  maxmemory: '0',
  'maxmemory-policy': 'noeviction',
  maxclients: String(GATEWAY_LIMITS.connectionsMax),
  timeout: '0',
  'cluster-enabled': 'no',
  'slowlog-max-len': '0',
  'slowlog-log-slower-than': '-1',
  'latency-monitor-threshold': '0',
  'latency-tracking': 'no',
};

export function config(session: Session, [subcommand, ...args]: Arguments): Promise<Reply> {
  if (/^get$/i.test(subcommand)) return get(session, args);
  const setsOnlyEvents = args.length > 0 && args.length <= 2 && args[0].toLowerCase() === EVENTS;
  if (/^set$/i.test(subcommand) && setsOnlyEvents) return setEventFlags(session, args[1]);
  throw session.unknownSubcommand('CONFIG', subcommand);
}

async function get({ context, caller }: Session, patterns: Argv): Promise<Reply> {
  const names = patterns.map((pattern) => pattern.toLowerCase());
  const isWanted = (name: string): boolean => names.some((pattern) => new Glob(pattern).matches(name));
  const map = Object.entries(SETTINGS).filter(([name]) => isWanted(name));
  if (!isWanted(EVENTS)) return { map };
  try {
    const { flags } = await caller.wait(() => context.feed.readEventFlags());
    return { map: [...map, [EVENTS, String(flags)]] };
  } catch (error) {
    // The other settings need neither the cluster nor a token for channels.
    if (!names.includes(EVENTS) || channelRefusalOf(context, error) !== undefined) return { map };
    throw error;
  }
}

async function setEventFlags({ context, caller }: Session, text: string | undefined): Promise<Reply> {
  if (text === undefined) throw wrongArity('config|set');
  const value = EventFlags.parse(text)?.toString();
  if (value === undefined) {
    throw new ReplyError(
      `ERR CONFIG SET failed (possibly related to argument '${EVENTS}') - Invalid event class character. Use 'Ag$lshzxeKEtmdn'.`,
    );
  }
  const { cluster, feed, warn } = context;
  try {
    // Programs repeat this at each start. It then works with a token that only reads, and at a full quota.
    const { flags } = await caller.wait(() => feed.readEventFlags());
    if (String(flags) === value) return OK;
    await caller.call('write', (options) =>
      cluster.write([{ set: cluster.channels.eventFlagsKey, value }], options),
    );
    return OK;
  } catch (error) {
    // Traefik ignores the reply.
    const refusal = channelRefusalOf(context, error);
    warn(`CONFIG SET ${EVENTS} has failed: ${refusal ?? messageOf(error)}`);
    throw refusal === undefined ? error : new ReplyError(refusal);
  }
}
