/** Knows which folders belong to Redis gateways. A site is the keys under one gateway's `--prefix`. */

export interface RedisDatabase {
  readonly prefix: string;
  readonly index: number;
}

const DEFAULT_PREFIX = 'redis/';
const DATABASE = /^(0|[1-9]\d{0,3})\//;
/** A gateway stores keys here whose names a node can't take. redis/evaluator/stored/key-layout.ts has the reason. */
const HASHED_KEYS = '~shiplog-long/';

export class RedisSites {
  /** The default prefix, and those of the gateways that the page has heard of. */
  readonly prefixes = new Set([DEFAULT_PREFIX]);

  /** Returns the database that holds this key or folder. Among nested sites, the innermost counts. */
  databaseOf(name: string): RedisDatabase | undefined {
    for (const site of [...this.prefixes].sort((one, other) => other.length - one.length)) {
      const match = name.startsWith(site) ? DATABASE.exec(name.slice(site.length)) : null;
      if (match !== null) return { prefix: site + match[0], index: Number(match[1]) };
    }
    return undefined;
  }

  /** Says what a folder holds, if a gateway has made it. Otherwise the result is empty. */
  remarkOn(folder: string): string {
    const database = this.databaseOf(folder);
    if (folder === database?.prefix) return `Redis database ${database.index}`;
    if (folder === `${database?.prefix}${HASHED_KEYS}`) return 'long or binary names';
    if (this.prefixes.has(folder)) return 'Redis keys';
    return [...this.prefixes].some((site) => folder === `${site}cursors/`) ? 'internal, for SCAN' : '';
  }

  /** The value of such a key begins with its real name, so a listing can't tell its type. */
  isHashed(key: string): boolean {
    const database = this.databaseOf(key);
    return database !== undefined && key.startsWith(HASHED_KEYS, database.prefix.length);
  }
}
