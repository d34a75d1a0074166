/** Derives the command-line flags of a node from the table of configuration options. */
import { type Command, Option } from 'commander';
import { appendBounds } from '../../config/eviction-option.ts';
import { formatDuration, formatSize } from '../../config/option-types.ts';
import {
  type Config,
  OPTIONS,
  OPTION_NAMES,
  type OptionGroup,
  type OptionName,
  flagOf,
} from '../../config/schema.ts';
import type { ConfigInput } from '../../config/load.ts';

const HEADINGS: Readonly<Record<OptionGroup, string>> = {
  node: 'Options:',
  failover: 'Automatic failover:',
  archive: 'Archive:',
  log: 'Log and database:',
  limits: 'Limits:',
};

const PLACEHOLDERS: Partial<Record<OptionName, string>> = {
  name: 'name',
  dataDir: 'directory',
  host: 'host',
  port: 'port',
  advertise: 'url',
  follow: 'url',
  peers: 'url,url',
  firstPrimary: 'url',
  tokenFile: 'file',
  certFile: 'file',
  keyFile: 'file',
  caFile: 'file',
  clientCaFile: 'file',
  certificateMargin: 'duration',
  ackDefault: 'level',
  readDefault: 'level',
  ackMinimum: 'level',
  arbiter: 'url',
  streamEarly: 'true|false',
  readReplica: 'true|false',
  arbiterCredentialsFile: 'file',
  arbiterCaFile: 'file',
  arbiterCertFile: 'file',
  arbiterKeyFile: 'file',
  archive: 'url',
  archiveKeyFile: 'file',
  archiveRetention: 'duration',
  restore: 'json',
  allowedHosts: 'host,host',
  allowedOrigins: 'origin,origin',
  queueKeys: 'pattern,pattern',
  replicaWrites: 'what',
  evict: 'prefix=size',
  runRedisCommands: 'true|false',
  logLevel: 'level',
  logFormat: 'format',
};

/**
 * Adds a command-line flag for each configuration option. The flags' values stay strings here. `loadConfig`
 * validates them later, together with the configuration file and the environment variables.
 */
export function addConfigFlags(command: Command): Command {
  command.option('--config <file>', 'JSON file with the options of the node (default: SHIPLOG_CONFIG)');
  for (const name of OPTION_NAMES) {
    const { description, fallback, group } = OPTIONS[name];
    const isSwitch = fallback === false;
    const ending =
      fallback === undefined || isSwitch || Array.isArray(fallback)
        ? ''
        : ` (default: ${shownValue(name, fallback)})`;
    const flags = isSwitch ? flagOf(name) : `${flagOf(name)} <${placeholderOf(name)}>`;
    const option = new Option(flags, description + ending).helpGroup(HEADINGS[group]);
    command.addOption(name === 'evict' ? option.argParser(appendBounds) : option);
  }
  return command;
}

/** Builds the input for `loadConfig` from the parsed flags and the environment variables. */
export function configInput(
  options: Readonly<Record<string, unknown>>,
  variables: ConfigInput['environment'],
): ConfigInput {
  const named = (options['config'] as string | undefined) ?? variables['SHIPLOG_CONFIG'] ?? '';
  const flags = Object.fromEntries(
    OPTION_NAMES.flatMap((name) => (options[name] === undefined ? [] : [[name, options[name]]])),
  );
  return { file: named === '' ? undefined : named, environment: variables, flags };
}

/** Formats an option's value as a user would write it, such as `64MiB`. */
export function shownValue(name: OptionName, value: Config[OptionName]): string {
  if (value === undefined) return '-';
  if (typeof value === 'object' && 'newClusterId' in value) return JSON.stringify(value);
  if (typeof value === 'object') return value.length === 0 ? '-' : value.join(',');
  if (typeof value === 'number' && placeholderOf(name) === 'size') return formatSize(value);
  if (typeof value === 'number' && placeholderOf(name) === 'duration') return formatDuration(value);
  return String(value);
}

function placeholderOf(name: OptionName): string {
  if (PLACEHOLDERS[name] !== undefined) return PLACEHOLDERS[name];
  if (/Bytes(Min|Max)?$/.test(name)) return 'size';
  return /Ms(Min|Max)?$/.test(name) ? 'duration' : 'count';
}
