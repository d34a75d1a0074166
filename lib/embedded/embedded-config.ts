import { type ConfigInput, composeConfig } from '../config/load.ts';
import type { Config } from '../config/schema.ts';
import { smallCacheBytes } from '../env/memory-limit.ts';

/** An embedded node ignores the environment, and leaves the memory to its program. */
export function embeddedConfig(input: Omit<ConfigInput, 'environment'>, fileText?: string): Config {
  const { values, sources } = composeConfig({ ...input, environment: {} }, fileText);
  return sources.cacheBytes === 'default' ? { ...values, cacheBytes: smallCacheBytes() } : values;
}
