/** Parses the URL of a Redis server. No message quotes the URL, because it may hold a password. */
import { ShiplogError } from '../../base/errors.ts';

export interface RedisServer {
  readonly host: string;
  readonly port: number;
}

export interface RedisAddress extends RedisServer {
  readonly usesTls: boolean;
  readonly user: string | undefined;
  readonly password: string | undefined;
  /** The number of the database, or undefined if the URL names none. Redis then uses database 0. */
  readonly database: number | undefined;
}

const PORT_DEFAULT = 6379;

export function isRedisUrl(text: string): boolean {
  return /^(redis|valkey)s?:\/\//i.test(text);
}

/**
 * Reads a URL as redis-cli does: a single word before the `@` is the password.
 * @param defaultPassword applies if the URL has no password.
 * @throws ShiplogError `bad-flag`.
 */
export function parseRedisUrl(text: string, defaultPassword?: string): RedisAddress {
  const url = URL.parse(text);
  if (url === null || url.hostname === '' || /[?#]/.test(text) || !/^(\/\d{0,9})?$/.test(url.pathname)) {
    throw malformedUrl();
  }
  const hasColon = /^\w+:\/\/[^/]*:[^/]*@/.test(text);
  const [user, password] = hasColon ? [url.username, url.password] : ['', url.username];
  const database = url.pathname.slice(1);
  return {
    host: url.hostname.replace(/^\[|\]$/g, ''),
    port: url.port === '' ? PORT_DEFAULT : Number(url.port),
    usesTls: url.protocol === 'rediss:' || url.protocol === 'valkeys:',
    user: percentDecoded(user) || undefined,
    password: percentDecoded(password) || defaultPassword || undefined,
    database: database === '' ? undefined : Number(database),
  };
}

/** Returns how messages name a server. */
export function nameOf({ host, port }: RedisServer): string {
  return `Redis at ${host.includes(':') ? `[${host}]` : host}:${port}`;
}

function percentDecoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw malformedUrl();
  }
}

function malformedUrl(): ShiplogError {
  return new ShiplogError(
    'bad-flag',
    'the Redis URL is malformed, expected redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE]. ' +
      'Percent-encode a password that has / ? # or %, or put it in REDISCLI_AUTH',
  );
}
