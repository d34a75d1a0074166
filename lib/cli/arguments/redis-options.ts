/** The flags with which `import` and `export` reach a Redis server. */
import type { Command } from 'commander';
import { ShiplogError } from '../../base/errors.ts';

export interface RedisTlsFlags {
  readonly redisCaFile?: string;
  readonly redisCertFile?: string;
  readonly redisKeyFile?: string;
  readonly redisInsecure?: boolean;
}

export const REDIS_TLS_FLAGS = ['redis-ca-file', 'redis-cert-file', 'redis-key-file', 'redis-insecure'];
export const REDIS_CA_OPTION = [
  '--redis-ca-file <file>',
  "file with the CA of a rediss:// server, trusted in addition to the system's CAs",
] as const;
export const REDIS_CERT_OPTION = [
  '--redis-cert-file <file>',
  'file with the client certificate for a rediss:// server',
] as const;
export const REDIS_KEY_OPTION = [
  '--redis-key-file <file>',
  'file with the private key for --redis-cert-file',
] as const;
export const REDIS_INSECURE_OPTION = [
  '--redis-insecure',
  "accept any certificate of a rediss:// server, such as a self-signed one; the nodes' are still checked",
] as const;

/** @throws ShiplogError `bad-flag` if the user gave one of `flags`, which apply only to `otherUse`. */
export function refuseFlags(command: Command, flags: readonly string[], otherUse: string): void {
  const given = command.options.find(
    (option) =>
      flags.includes(option.name()) && command.getOptionValueSource(option.attributeName()) === 'cli',
  );
  if (given === undefined) return;
  throw new ShiplogError('bad-flag', `--${given.name()} applies only to ${otherUse}`);
}
