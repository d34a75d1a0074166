/** The change feed, as the HTTP layer sees it. */
import type { Position } from '../../protocol/position.ts';
import type { Watcher } from './watcher.ts';

export interface WatchRequest {
  /** The key prefixes to watch. If both `prefixes` and `keys` are empty, the watch covers all keys. */
  readonly prefixes: readonly string[];
  readonly keys: readonly string[];
  /**
   * Where the watch starts:
   * - a position: with the first change after that position.
   * - `now`: with the next change.
   * - `initial`: with all current rows, followed by the changes.
   */
  readonly start: Position | 'now' | 'initial';
  readonly hasValues: boolean;
  /** See protocol/watch-outline.ts. */
  readonly outlineExcept?: string | undefined;
}

export type Watch = Pick<Watcher, 'next'>;
