import type { Argv } from '../resp/argv.ts';
import type { Bytes } from '../resp/reply.ts';

const NAME_LENGTH_MAX = 64;
/** Tools that migrate keys send RESTORE. */
const RESTORE_ADVICE =
  '. To move keys here, run `shiplog import redis://OLD-HOST --follow`, or give RedisShake ' +
  'target_redis_proto_max_bulk_len = 0';

/** The commands that the gateway implements itself, because they concern a connection or a whole database. */
export const SESSION_COMMAND_NAMES: ReadonlySet<string> = new Set([
  ...['hello', 'auth', 'client', 'readonly', 'readwrite', 'quit'],
  ...['multi', 'exec', 'discard', 'watch'],
  ...['dbsize', 'flushdb', 'flushall', 'script', 'info', 'config', 'command', 'wait'],
  ...[
    'subscribe',
    'psubscribe',
    'unsubscribe',
    'punsubscribe',
    'ssubscribe',
    'sunsubscribe',
    'pubsub',
    'reset',
  ],
]);

const FEATURE_PROBES = [
  /^client (maint_notifications|capa)$/i,
  /^(cluster|sentinel|module|slowlog|latency) /i,
  /^subscribe __Booksleeve_MasterChanged$/i,
];

/**
 * Returns true for a command that client libraries and monitoring tools send automatically, and whose failure
 * they tolerate.
 */
export function isFeatureProbe([name, first = '']: Argv): boolean {
  return FEATURE_PROBES.some((probe) => probe.test(`${name} ${first}`));
}

/**
 * Returns the error for an unsupported command. Client libraries match on its prefix, `ERR unknown command`.
 */
export function unknownCommand(name: string): Bytes {
  const advice = /^restore$/i.test(name) ? RESTORE_ADVICE : '';
  return `ERR unknown command '${name.slice(0, NAME_LENGTH_MAX)}': Shiplog's gateway lacks this command${advice}`;
}
