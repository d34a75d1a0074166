/** The change feed, as the HTTP layer sees it. */
import type { Watcher } from './watcher.ts';
import type { Position } from '../../protocol/position.ts';

export interface WatchRequest {
  /** Without any prefix or key: all keys. */
  readonly prefixes: readonly string[];
  readonly keys: readonly string[];
  /** After a position, from now on, or with the rows of now. */
  readonly start: Position | 'now' | 'initial';
  readonly hasValues: boolean;
}

export type Watch = Pick<Watcher, 'next'>;
