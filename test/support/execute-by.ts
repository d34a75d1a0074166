import { ShiplogError } from '../../lib/base/errors.ts';
import { textOf } from '../../lib/protocol/operation-codec.ts';
import { parsePosition } from '../../lib/protocol/position.ts';
import { problemText } from '../../lib/protocol/problem.ts';
import { type TransportHandler, readBody } from '../../lib/env/network/transport.ts';
import type {
  ExecuteWrite,
  ForwardedResponse,
  ForwardedWriteSender,
  ReceivedWrite,
} from '../../lib/cluster/forwarding/forwarded-write.ts';

/** Answers writes that come over a replica's lasting connection as `handler` answers a request with each. */
export function executeBy(
  handler: TransportHandler,
  isReady: () => Promise<void> = () => Promise.resolve(),
): ExecuteWrite {
  const answerTo = async (
    { method, target, headers, body }: ReceivedWrite,
    sender: ForwardedWriteSender,
  ): Promise<ForwardedResponse> => {
    try {
      await isReady();
      if (!sender.isAwaited) throw new ShiplogError('timeout', 'nobody waits for this write any more');
      const response = await handler({
        method,
        target: textOf(target),
        headers,
        body: body.bytes.subarray(body.start, body.end),
      });
      return { ...response, body: await readBody(response.body, 1 << 20) };
    } catch (error) {
      const known =
        error instanceof ShiplogError ? error : new ShiplogError('internal', String(error), { cause: error });
      return { status: known.status, headers: {}, body: Buffer.from(problemText(known)) };
    }
  };
  return (write, sender) =>
    void answerTo(write, sender).then((response) => {
      const { etag = '', 'shiplog-ack': ack } = response.headers;
      const position = parsePosition(etag.replaceAll('"', ''));
      if (position === undefined || ack !== 'local') sender.onAnswer(response);
      else sender.onPut(position);
    });
}
