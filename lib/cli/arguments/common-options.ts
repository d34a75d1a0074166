/** The options that several commands share, and the parsers that Commander calls for their values. */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { QUOTA_EXPECTED, parseQuota } from '../../config/token-terms.ts';
import { messageOf } from '../../base/errors.ts';
import { contentLines, wordsOf } from '../../base/typed-text.ts';
import {
  ACK_LEVEL_EXPECTED,
  type AckLevel,
  SYNCED_ACK_EXPECTED,
  type SyncedAck,
  parseAckLevel,
} from '../../protocol/ack-level.ts';
import { parseTtl } from '../../protocol/expiry.ts';
import { parseNodeUrl } from '../../protocol/node-url.ts';
import { parsePosition } from '../../protocol/position.ts';

export const DEFAULT_URL = 'http://127.0.0.1:4455';

/** Adds the options of a command that calls a node: `--url`, `--token-file`, `--ca-file` and `--json`. */
export function withNodeOptions(command: Command): Command {
  return withAccessOptions(command.option(...URL_OPTION)).option(...JSON_OPTION);
}

/** Adds only `--token-file` and `--ca-file`, for a command that names its nodes or prints in its own way. */
export function withAccessOptions(command: Command): Command {
  return command.option(...TOKEN_OPTION).option(...CA_OPTION);
}

/**
 * Validates a node on the command line: a URL, a `host:port`, a host or a name. A text without a scheme stays as
 * it is, for `resolveNamedNodes` to complete.
 */
export function parseNode(text: string): string {
  const url = parseUrl(text);
  return hasScheme(text) ? url : text.trim();
}

/** Validates one or more nodes as `parseNode` does, and joins them with commas. */
export function parseNodeList(text: string): string {
  return [...new Set(urlsIn(text).map(parseNode))].join(',');
}

/** Returns true if the option or argument with this parser names nodes. */
export function isNodeParser(parser: unknown): boolean {
  return parser === parseNode || parser === parseNodeList || parser === addNodeList;
}

export function hasScheme(text: string): boolean {
  return text.includes('://');
}

/** Parses a node's URL. A bare `host:port` means HTTP. */
export function parseUrl(text: string): string {
  if (urlsIn(text).length > 1) throw new InvalidArgumentError('Expected the URL of one node, not a list.');
  // The URL parser would take a number for an IPv4 address: 4466 is 0.0.17.114.
  const port = /^(?:https?:\/\/)?(\d{1,5})$/.exec(text)?.[1];
  if (port !== undefined) {
    throw new InvalidArgumentError(`Expected a host before the port, like 127.0.0.1:${port}.`);
  }
  const url = parseNodeUrl(hasScheme(text) ? text : `http://${text}`);
  if (url === undefined) throw new InvalidArgumentError('Expected a URL like http://127.0.0.1:4455.');
  return url;
}

/**
 * Parses one or more URLs. The result joins them with commas, which is how commands pass a list on, and
 * repeat it in the commands that they suggest.
 */
export function parseUrlList(text: string): string {
  return [...new Set(urlsIn(text).map(parseUrl))].join(',');
}

/** Splits a list of URLs at commas and white space. It skips the comments of a file like `client/urls`. */
export function urlsIn(list: string): readonly string[] {
  return urlsAfter([], list);
}

/**
 * Splits a list that follows the URLs of earlier arguments. After an HTTPS URL, a bare `host:port` means HTTPS
 * too, so that the token does not travel in plain text.
 */
export function urlsAfter(earlier: readonly string[], list: string): readonly string[] {
  let isSecure = earlier.some(hasHttps);
  return contentLines(list)
    .flatMap(wordsOf)
    .join(' ')
    .split(/[\s,]+/)
    .map((url) => {
      isSecure ||= hasHttps(url);
      return isSecure && !hasScheme(url) ? `https://${url}` : url;
    });
}

function addNodeList(list: string, before: readonly string[] = []): readonly string[] {
  return [...before, parseNodeList(urlsAfter(before, list).join(','))];
}

function hasHttps(list: string): boolean {
  return list.toLowerCase().includes('https://');
}

/**
 * Validates a key or value from the command line. Node.js replaces invalid UTF-8 in arguments with U+FFFD. A
 * text with that character may therefore differ from what the user passed, and is refused.
 */
export function parseText(text: string): string {
  if (text.includes('\uFFFD')) {
    throw new InvalidArgumentError(
      'Expected UTF-8 text; `shiplog set KEY -` reads other values from standard input.',
    );
  }
  return text;
}

/** Validates a log position from the command line, such as `1.c04d-42`. */
export function parseMin(text: string): string {
  if (parsePosition(text) === undefined) {
    throw new InvalidArgumentError('Expected a position like 1.c04d-42.');
  }
  return text;
}

/** Validates a key's time to live, such as `30m`, by the same rules as the HTTP parameter `ttl`. */
export function parseLifetime(text: string): string {
  try {
    parseTtl('it', text);
  } catch (error) {
    throw new InvalidArgumentError(`${messageOf(error).replace(/^.*?, expected/, 'Expected')}.`);
  }
  return text;
}

/** Parses the value of `--ack`. */
export function parseAck(text: string): AckLevel {
  const level = parseAckLevel(text);
  if (level === undefined) throw new InvalidArgumentError(`Expected ${ACK_LEVEL_EXPECTED}.`);
  return level;
}

export function parseSyncedAck(text: string): SyncedAck {
  const level = parseAckLevel(text);
  if (level === undefined || level === 'memory') {
    throw new InvalidArgumentError(`Expected ${SYNCED_ACK_EXPECTED}.`);
  }
  return level;
}

export const URLS_ARGUMENT = [
  '[urls...]',
  'URLs or names of the nodes to query (default: the same as --url)',
  addNodeList,
] as const;
export const URL_OPTION = [
  '--url <url>',
  `URL or name of a node, or several separated by commas (default: SHIPLOG_URL, else ${DEFAULT_URL})`,
  parseNodeList,
] as const;
const TOKEN_OPTION = [
  '--token-file <file>',
  'file with the access token to send to the nodes (default: SHIPLOG_TOKEN_FILE)',
] as const;
const CA_OPTION = [
  '--ca-file <file>',
  "file with the CA that signed the nodes' certificates, trusted in addition to the system's " +
    'CAs (default: SHIPLOG_CA_FILE)',
] as const;
export const ACK_OPTION = [
  '--ack <level>',
  "where the write must be stored before it is acknowledged: memory (the primary's memory), " +
    "local (the primary's disk), step (also the replicas that are in step), a number of " +
    "replicas, or all (default: the node's ackDefault)",
  parseAck,
] as const;
export const MIN_OPTION = [
  '--min <position>',
  'wait until the node has applied the write at this log position, such as 1.c04d-42; every ' +
    'write prints its position',
  parseMin,
] as const;
export const JSON_OPTION = ['--json', 'print the result as JSON'] as const;

export function quotaOption(): Option {
  return new Option(
    '--quota <size>',
    "reject the token's writes that add data once the keys under its prefixes reach this size, " +
      'such as 10GiB (default: no quota)',
  ).argParser((text) => {
    const bytes = parseQuota(text);
    if (bytes === undefined) throw new InvalidArgumentError(`Expected ${QUOTA_EXPECTED}.`);
    return bytes;
  });
}

/** Returns a Commander parser for an integer option. Both bounds are inclusive. */
export function integerIn(from: number, through: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (/^\d+$/.test(text) && value >= from && value <= through) return value;
    throw new InvalidArgumentError(`Expected an integer from ${from} to ${through}.`);
  };
}
