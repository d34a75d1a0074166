import { formatPosition } from '../../lib/protocol/position.ts';
import type {
  ForwardListener,
  ForwardedResponse,
  ForwardedWrite,
} from '../../lib/cluster/forwarding/forwarded-write.ts';
import type { NodeApi } from '../../lib/node/node-api.ts';
import type { WriteDurability } from '../../lib/services/write-api.ts';

export type Forwarded = ForwardedResponse | 'local';

/**
 * What becomes of a write that is passed on, as a promise. Of a put, what the primary would have said at
 * length.
 */
export function told(begin: (listener: ForwardListener) => void): Promise<Forwarded> {
  return new Promise((resolve, reject) =>
    begin({
      onPut: (position) => {
        const text = formatPosition(position);
        resolve({
          status: 200,
          headers: { 'shiplog-position': text, etag: `"${text}"`, 'shiplog-ack': 'local' },
          body: Buffer.from('OK'),
        });
      },
      onAnswer: resolve,
      onFailed: reject,
    }),
  );
}

export function forwardBy(
  node: Pick<NodeApi, 'routing'>,
  primaryUrl: string,
  write: ForwardedWrite,
  durability?: WriteDurability,
): Promise<Forwarded> {
  return told((listener) => node.routing.forward(primaryUrl, write, listener, durability));
}
