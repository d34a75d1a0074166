import type { Change } from '../../client/call-types.ts';
import { Client, type ConnectOptions } from '../../client/client.ts';
import { Nodes } from '../../client/nodes.ts';
import { Session } from '../../client/session.ts';
import { type WatchOptions, watchBytes } from '../../client/watch.ts';
import type { KeptPart } from '../../protocol/operation.ts';
import { OUTLINE_HEADER } from '../../protocol/watch-outline.ts';

export interface OutlinedChange extends Change<Uint8Array> {
  readonly kept?: KeptPart;
}

/** The client of a gateway's watches. Reads have another, so that they stay on their node when a watch moves. */
export class WatchClient extends Client {
  constructor(urls: readonly string[], options: ConnectOptions) {
    super(new Nodes(urls, options));
  }

  /** Like `watchBytes`, but only the values under `wholePrefix` are sure to be whole. */
  watchOutlines(options: WatchOptions, wholePrefix: string): AsyncGenerator<OutlinedChange, void> {
    // A new session has no position that the node must reach first. After a move to another cluster, none would.
    const session = new Session(this.session.nodes);
    return watchBytes(session, options, { [OUTLINE_HEADER]: encodeURIComponent(wholePrefix) });
  }
}
