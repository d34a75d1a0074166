/** What main.ts hands to every command: the only way for a command to reach the process. */
import { constants } from 'node:os';
import type { Readable, Writable } from 'node:stream';
import { InvalidArgumentError } from 'commander';
import {
  ACK_LEVEL_EXPECTED,
  type AckLevel,
  SYNCED_ACK_EXPECTED,
  type SyncedAck,
  parseAckLevel,
} from '../protocol/ack-level.ts';
import { counted } from '../base/counted.ts';
import { ShiplogError, messageOf } from '../base/errors.ts';
import { parseTtl } from '../protocol/expiry.ts';
import { parseNodeUrl } from '../protocol/node-url.ts';
import { parsePosition } from '../protocol/position.ts';
import { ShiplogClient } from '../client/admin/shiplog-client.ts';
import type { Written } from '../client/call-types.ts';
import { BearerTransport } from '../env/network/bearer-transport.ts';
import type { Environment } from '../env/environment.ts';
import type { TlsCredentials } from '../env/network/tls-credentials.ts';
import type { Transport } from '../env/network/transport.ts';
import type { ExitReason } from './exit-codes.ts';
import type { NodeSignals } from '../server/node-signals.ts';
import type { StopSignals } from '../server/stop-signals.ts';
import type { Terminal } from './terminal/terminal.ts';

export interface CommandContext {
  readonly terminal: Terminal;
  readonly environment: Environment;
  /**
   * The access token for nodes; undefined where the user names none.
   * @throws ShiplogError `bad-config` where its file is wrong.
   */
  readonly accessToken: () => string | undefined;
  /**
   * By which CAs nodes are believed, and what is shown to them.
   * @throws ShiplogError `bad-config` where its files are wrong.
   */
  readonly tls: () => TlsCredentials;
  /**
   * Replaces what the command line says about certificates, for new connections of the environment's
   * transport.
   */
  readonly useTls: (credentials: TlsCredentials) => void;
  readonly stdin: Readable;
  readonly stderr: Writable;
  /** Environment variables of the process. */
  readonly variables: Readonly<Record<string, string | undefined>>;
  /** Told when a command turns to the default URL because nobody has named a node. */
  readonly onDefaultUrl: () => void;
  readonly version: string;
  readonly pid: number;
  /** Says how the process is to end once nothing is left to do. */
  readonly exitWith: (reason: ExitReason | number) => void;
  /** Ends the process now, whatever is under way. For what can't be stopped in any other way. */
  readonly exitNow: (reason: ExitReason | number) => never;
  /** From the first call on, SIGINT and SIGTERM no longer end the process by themselves. */
  readonly takeSignals: () => StopSignals;
  /**
   * The same for a node, which other signals mean something to as well. `onReload`: read the configuration
   * again.
   */
  readonly takeNodeSignals: (onReload: () => void) => NodeSignals;
}

export const DEFAULT_URL = 'http://127.0.0.1:4455';

/** For commander: `host:port` will do. */
export function parseUrl(text: string): string {
  const url = parseNodeUrl(text.includes('://') ? text : `http://${text}`);
  if (url === undefined) throw new InvalidArgumentError('Expected a URL like http://127.0.0.1:4455.');
  return url;
}

/**
 * For commander: a key or value. Bytes that are no UTF-8 arrive here as U+FFFD, so that what was
 * meant is lost; better refused than stored.
 */
export function parseText(text: string): string {
  if (text.includes('\uFFFD')) {
    throw new InvalidArgumentError('Expected UTF-8 text; encode other content first, e.g. with base64.');
  }
  return text;
}

/** For commander: a position. */
export function parseMin(text: string): string {
  if (parsePosition(text) === undefined) {
    throw new InvalidArgumentError('Expected a position like 1.c04d-42.');
  }
  return text;
}

/** For commander: what the parameter `ttl` takes. */
export function parseLifetime(text: string): string {
  try {
    parseTtl('it', text);
  } catch (error) {
    throw new InvalidArgumentError(`${messageOf(error).replace(/^.*?, expected/, 'Expected')}.`);
  }
  return text;
}

/** For commander. */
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

/** `written at 1.c04d-42, also on 2 replicas` */
export function describeWritten(verb: string, { position, ack }: Written): string {
  if (position === null) return `${verb} in memory: not synced yet`;
  if (ack === 'memory' || ack === 'local' || ack === 0) return `${verb} at ${position}`;
  return `${verb} at ${position}, also on ${counted(ack, 'replica')}`;
}

/**
 * The node that a client command talks to: `--url`, else SHIPLOG_URL, else the primary of a local cluster.
 */
export function clientOf(context: CommandContext, url: string | undefined): ShiplogClient {
  return new ShiplogClient({
    transport: nodeTransport(context),
    clock: context.environment.clock,
    url: url ?? defaultUrl(context),
  });
}

/** For all that a command asks of nodes. */
export function nodeTransport({ environment, accessToken }: CommandContext): Transport {
  return new BearerTransport(environment.transport, () => {
    const token = accessToken();
    return token === undefined ? [] : [token];
  });
}

/** A signal ends the command as it would by itself, but leaves nothing at `path`, where half a file is. */
export function endWithout({ environment, exitNow, takeSignals }: CommandContext, path: string): void {
  const { stop, stopNow } = takeSignals();
  const end = (signal: NodeJS.Signals): never => exitNow(128 + constants.signals[signal]);
  void stop.then(async (signal) => {
    await environment.disk.remove(path).catch(() => {});
    end(signal);
  });
  // A disk may hang.
  void stopNow.then(end);
}

/** @throws ShiplogError `bad-config` where SHIPLOG_URL is no URL. */
export function defaultUrl(context: CommandContext): string {
  const named = context.variables['SHIPLOG_URL'] ?? '';
  if (named === '') {
    context.onDefaultUrl();
    return DEFAULT_URL;
  }
  try {
    return parseUrl(named);
  } catch (error) {
    throw new ShiplogError(
      'bad-config',
      `SHIPLOG_URL is ${JSON.stringify(named)}, expected a URL like ${DEFAULT_URL}`,
      { cause: error },
    );
  }
}

export const URL_OPTION = [
  '--url <url>',
  `the node to ask (default: SHIPLOG_URL, else ${DEFAULT_URL})`,
  parseUrl,
] as const;
export const TOKEN_OPTION = [
  '--token-file <file>',
  'file with the access token to show (default: SHIPLOG_TOKEN_FILE)',
] as const;
export const CA_OPTION = [
  '--ca-file <file>',
  "file with the CA of the nodes' certificates, beside the system's (default: SHIPLOG_CA_FILE)",
] as const;
export const ACK_OPTION = [
  '--ack <level>',
  `how durable the write has to be: ${ACK_LEVEL_EXPECTED} (default: as the server is configured)`,
  parseAck,
] as const;
export const JSON_OPTION = ['--json', 'print JSON'] as const;

/** For a number as an option: what commander calls. */
export function integerIn(from: number, through: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (/^\d+$/.test(text) && value >= from && value <= through) return value;
    throw new InvalidArgumentError(`Expected an integer from ${from} to ${through}.`);
  };
}
