/** `shiplog redis` runs a gateway for programs that speak Redis' protocol. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { ShiplogError } from '../../base/errors.ts';
import {
  CA_OPTION,
  DEFAULT_URL,
  TOKEN_OPTION,
  integerIn,
  parseText,
  parseUrl,
  urlsIn,
} from '../arguments/common-options.ts';
import type { CommandContext } from '../command-context.ts';
import { readCredentialFile } from '../connection/credential-file.ts';
import { GATEWAY_DEFAULTS, startGateway } from '../redis/start-gateway.ts';

interface RedisFlags {
  readonly url?: readonly string[];
  readonly tokenFile?: string;
  readonly host: string;
  readonly port: number;
  readonly socket?: string;
  readonly prefix: string;
  readonly passwordFile?: string;
  readonly timeout: string;
}

const LOOPBACK = /^(localhost|::1|127(\.\d+){3})$/;
const PREFIX_BYTES_MAX = 512;

export function addRedisCommand(program: Command, context: CommandContext): void {
  const urlHelp = `all nodes, with commas (default: ${DEFAULT_URL})`;
  program
    .command('redis')
    .summary("serve a cluster's keys to Redis clients")
    .description(
      "Runs a gateway that speaks Redis' protocol, until it is stopped. It has strings, deadlines, counters, " +
        'transactions and Lua, and follows failovers. Run one beside each application.',
    )
    .addOption(new Option('--url <urls>', urlHelp).env('SHIPLOG_URL').argParser(parseUrls))
    .option(...TOKEN_OPTION)
    .option(...CA_OPTION)
    .option('--host <address>', 'address to listen on', GATEWAY_DEFAULTS.host)
    .option('--port <port>', 'port to listen on', integerIn(0, 65_535), GATEWAY_DEFAULTS.port)
    .addOption(
      new Option('--socket <path>', 'listen on this Unix socket instead').conflicts(['host', 'port']),
    )
    .option('--password-file <file>', 'file with the password for AUTH; needed beyond loopback')
    .option(
      '--prefix <prefix>',
      'database N has its keys under this prefix and N/',
      parsePrefix,
      GATEWAY_DEFAULTS.prefix,
    )
    .option('--timeout <duration>', 'how long a command waits for the cluster', '15s')
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog redis
  $ shiplog redis --url https://db1:4455,https://db2:4455 --token-file write.token --ca-file ca.pem`,
    )
    .action((flags: RedisFlags) => runGateway(context, flags));
}

async function runGateway(context: CommandContext, flags: RedisFlags): Promise<void> {
  const { url: urls = [DEFAULT_URL], host, port, socket, prefix, passwordFile, timeout } = flags;
  if (passwordFile === undefined && !LOOPBACK.test(host)) {
    throw new ShiplogError(
      'bad-flag',
      `--host ${host} needs --password-file: anyone who reaches the gateway could use its token`,
    );
  }
  const password = passwordFile === undefined ? undefined : readPassword(passwordFile);
  // The client gets the file, so that it follows a rotation of the token.
  const hasToken = context.accessToken() !== undefined;
  const tokenFile = hasToken ? (flags.tokenFile ?? context.variables['SHIPLOG_TOKEN_FILE']) : undefined;
  const access = { tokenFile, ca: context.tls().serverCas, timeout };
  const place = socket === undefined ? { host, port } : { path: socket };
  const { gateway, url } = await startGateway(context, { urls, access, prefix, password }, place);
  const signals = context.takeSignals();
  context.terminal.prose(`the gateway listens at ${url}\n`);
  await signals.stop;
  await Promise.race([gateway.close(), signals.stopNow]);
}

function parseUrls(text: string): readonly string[] {
  return urlsIn(text).map(parseUrl);
}

function parsePrefix(text: string): string {
  if (Buffer.byteLength(text) <= PREFIX_BYTES_MAX) return parseText(text);
  throw new InvalidArgumentError(`Expected at most ${PREFIX_BYTES_MAX} bytes.`);
}

function readPassword(file: string): string {
  const password = readCredentialFile(file).trim();
  if (/^.+$/.test(password)) return password;
  throw new ShiplogError(
    'bad-config',
    `${file} is empty or has several lines, expected one with the password`,
  );
}
