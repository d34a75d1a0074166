/** `shiplog redis` runs a gateway for programs that speak Redis' protocol. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import { MIB } from '../../base/limits.ts';
import { READ_FROM } from '../../client/routing/read-router.ts';
import { GATEWAY_LIMITS } from '../../redis/gateway/limits.ts';
import { COMMAND_LIMITS } from '../../redis/evaluator/limits.ts';
import { formatDuration, formatSize, size } from '../../config/option-types.ts';
import {
  DEFAULT_URL,
  integerIn,
  parseText,
  parseNodeList,
  withAccessOptions,
} from '../arguments/common-options.ts';
import { COLLECTION_SIZE, parseSize } from '../arguments/size-argument.ts';
import type { CommandContext } from '../command-context.ts';
import { GATEWAY_DEFAULTS } from '../../redis/server/gateway-server.ts';
import { inheritedSockets } from '../../redis/server/listen-address.ts';
import { type GatewayFlags, runGateway } from '../redis/run-gateway.ts';

/** The first flag of each pair means nothing without the second. */
const NEEDED_FLAGS = [
  ['--socket-mode', '--socket'],
  ['--socket-group', '--socket'],
  ['--cert-file', '--key-file'],
  ['--key-file', '--cert-file'],
  ['--metrics-host', '--metrics-port'],
] as const;
/** Buffers can reach 1.5 times the budget, and have to fit into the heap of 1 GiB that `bin/shiplog` allows. */
const MEMORY_SIZE = size(32 * MIB, 512 * MIB);
const PREFIX_BYTES_MAX = 512;

export function addRedisCommand(program: Command, context: CommandContext): void {
  const urlHelp = `URLs of all nodes, separated by commas (default: ${DEFAULT_URL})`;
  withAccessOptions(program.command('redis'))
    .summary("serve a cluster's keys to Redis clients")
    .description(
      'Runs a gateway that lets Redis clients use a Shiplog cluster. The gateway supports strings, ' +
        'TTLs, counters, hashes, sets, sorted sets, lists, streams, pub/sub, transactions and Lua scripts. ' +
        'After a failover, it finds the new primary automatically. Run one gateway next to each application.',
    )
    .addOption(new Option('--url <urls>', urlHelp).env('SHIPLOG_URL').argParser(parseNodeList))
    .option('--url-file <file>', 'file with the URLs of all nodes, instead of --url')
    .addOption(
      new Option('--read-from <nodes>', 'which healthy nodes get the reads')
        .choices(READ_FROM)
        .default('first'),
    )
    .option('--host <address>', 'address to listen on; without this flag, also ::1', GATEWAY_DEFAULTS.host)
    .option('--port <port>', 'port to listen on', integerIn(0, 65_535), GATEWAY_DEFAULTS.port)
    .option('--reuse-port', 'share the port with other gateways that also use --reuse-port')
    .addOption(
      new Option('--socket <path>', 'listen on this Unix socket instead of a TCP port').conflicts([
        'host',
        'port',
        'reusePort',
      ]),
    )
    .option('--socket-mode <octal>', 'file permissions of the Unix socket, such as 660', parseMode)
    .option('--socket-group <group>', 'group that owns the Unix socket')
    .option('--cert-file <file>', 'TLS certificate of the gateway; Redis clients must then connect with TLS')
    .option('--key-file <file>', 'private key for --cert-file')
    .option(
      '--password-file <file>',
      'file with the password that clients must send with AUTH; required on a TCP port if the gateway ' +
        'has a token, or listens beyond loopback',
    )
    .addOption(
      new Option(
        '--no-password',
        "let every user of this machine use the gateway's token (or set SHIPLOG_NO_PASSWORD=true)",
      ).conflicts('passwordFile'),
    )
    .option(
      '--prefix <prefix>',
      'key prefix in the cluster; Redis database N is stored under PREFIX followed by N/',
      parsePrefix,
      GATEWAY_DEFAULTS.prefix,
    )
    .option(
      '--timeout <duration>',
      'how long a Redis command may wait for the cluster before it fails',
      formatDuration(GATEWAY_DEFAULTS.timeoutMs),
    )
    .addOption(
      new Option('--memory <size>', 'memory budget for commands, replies and caches')
        .argParser((text) => parseSize(MEMORY_SIZE, text))
        .default(GATEWAY_LIMITS.memoryBytes, formatSize(GATEWAY_LIMITS.memoryBytes)),
    )
    .option('--for-workers', 'treat every client as a job worker, as if it had logged in as "worker"')
    .option('--no-near-cache', 'send every read to a node, instead of caching keys in the gateway')
    .addOption(
      new Option(
        '--collection-size <size>',
        'maximum size of a hash, set or sorted set (default: ' +
          `${formatSize(COMMAND_LIMITS.collectionBytes)})`,
      ).argParser((text) => parseSize(COLLECTION_SIZE, text)),
    )
    .addOption(
      new Option('--page-size <bytes>', 'size of the pages of large collections, for tests')
        .argParser(integerIn(1, COMMAND_LIMITS.leafBytes))
        .hideHelp(),
    )
    .addOption(
      new Option('--page-cache-size <bytes>', 'size of each cache of pages, for tests')
        .argParser(integerIn(0, COMMAND_LIMITS.leafBytes))
        .hideHelp(),
    )
    .addOption(
      new Option('--script-batch-keys <count>', 'treat a script with more keys as a large one, for tests')
        .argParser(integerIn(0, COMMAND_LIMITS.partKeys))
        .hideHelp(),
    )
    .option(
      '--metrics-port <port>',
      'serve /metrics and /healthz over HTTP on this port (default: off)',
      integerIn(1, 65_535),
    )
    .option(
      '--metrics-host <address>',
      'address to listen on for --metrics-port (default: the same as --host)',
    )
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog redis
  $ shiplog redis --url https://db1:4455,https://db2:4455 --token-file write.token --ca-file ca.pem \\
      --password-file redis.password`,
    )
    .action((flags: GatewayFlags, command: Command) => {
      checkCombination(context, command);
      return runGateway(context, { ...flags, isHostGiven: command.getOptionValueSource('host') === 'cli' });
    });
}

function checkCombination(context: CommandContext, command: Command): void {
  const isGiven = (flag: string): boolean =>
    command.getOptionValueSource(new Option(flag).attributeName()) === 'cli';
  for (const [flag, needed] of NEEDED_FLAGS) {
    if (isGiven(flag) && !isGiven(needed)) throw new ShiplogError('bad-flag', `${flag} needs ${needed}`);
  }
  if (isGiven('--url') && isGiven('--url-file')) {
    throw new ShiplogError('bad-flag', 'got --url and --url-file, expected one of them');
  }
  const addressFlag = ['--host', '--port', '--socket'].find(isGiven);
  if (addressFlag !== undefined && inheritedSockets(context.variables, context.pid).length > 0) {
    throw new ShiplogError(
      'bad-flag',
      `got ${addressFlag} and a socket from systemd: set ListenStream= in the socket unit instead`,
    );
  }
}

function parsePrefix(text: string): string {
  if (Buffer.byteLength(text) <= PREFIX_BYTES_MAX) return parseText(text);
  throw new InvalidArgumentError(`Expected at most ${PREFIX_BYTES_MAX} bytes.`);
}

function parseMode(text: string): number {
  if (/^0?[0-7]{3}$/.test(text)) return Number.parseInt(text, 8);
  throw new InvalidArgumentError('Expected three octal digits, such as 660.');
}
