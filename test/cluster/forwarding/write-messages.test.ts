import { expect } from 'chai';
import * as fc from 'fast-check';

import { isShiplogError } from '../../../lib/base/errors.ts';
import type { ForwardedWrite } from '../../../lib/cluster/forwarding/forwarded-write.ts';
import {
  IncomingMessages,
  OutgoingMessages,
  type WriteMessage,
} from '../../../lib/cluster/forwarding/write-messages.ts';

const FIELD = fc.stringMatching(/^[\x20-\x7e\xa0-\xff]{0,20}$/);
const HEADERS = fc
  .dictionary(fc.stringMatching(/^[a-z][a-z-]{0,10}$/), FIELD, { maxKeys: 4 })
  .map((headers) => ({ ...headers }));
const BODY = fc.uint8Array({ maxLength: 2_000 }).map((bytes) => Buffer.from(bytes));
/** What is sent: of what is received, places in a buffer say the same. */
type SentMessage =
  | Exclude<WriteMessage, { kind: 'write' }>
  | {
      readonly kind: 'write';
      readonly number: number;
      readonly timeoutMs: number;
      readonly write: ForwardedWrite;
    };

const MESSAGE: fc.Arbitrary<SentMessage> = fc.oneof(
  fc.record({
    kind: fc.constant('write' as const),
    number: fc.nat(),
    timeoutMs: fc.nat(),
    write: fc.record({
      method: fc.constantFrom('POST', 'DELETE'),
      target: FIELD.map((text) => `/set/${text}`),
      headers: HEADERS,
      body: BODY,
    }),
  }),
  fc.record({
    kind: fc.constant('answer' as const),
    number: fc.nat(),
    response: fc.record({ status: fc.integer({ min: 200, max: 599 }), headers: HEADERS, body: BODY }),
  }),
  // No two of them follow one another: those would be one.
  fc.record({
    kind: fc.constant('puts' as const),
    number: fc.nat().map((half) => 2 * half),
    count: fc.constantFrom(1, 3, 501, 0xffff),
    position: fc.record({
      epochNumber: fc.nat(),
      epochTag: fc.stringMatching(/^[0-9a-f]{4}$/),
      lsn: fc.nat(),
    }),
  }),
  fc.record({
    kind: fc.constantFrom('alive' as const, 'end' as const),
    number: fc.maxSafeNat().map((number) => number % 2 ** 48),
  }),
);

function encoded(messages: readonly SentMessage[]): Buffer {
  const outgoing = new OutgoingMessages();
  const pieces: Buffer[] = [];
  for (const [index, message] of messages.entries()) {
    if (message.kind === 'write') outgoing.addWrite(message.number, message.timeoutMs, message.write);
    else if (message.kind === 'answer') outgoing.addAnswer(message.number, message.response);
    else if (message.kind === 'puts') addPuts(outgoing, message);
    else outgoing.addSign(message.kind, message.number);
    // What was taken stays as it is, whatever is added later.
    if (index % 3 === 0) pieces.push(outgoing.take());
  }
  return Buffer.concat([...pieces, outgoing.take()]);
}

function asSent(message: WriteMessage): SentMessage {
  if (message.kind !== 'write') return message;
  const { target, body, ...rest } = message.write;
  return {
    ...message,
    write: {
      ...rest,
      target: target.bytes.toString('latin1', target.start, target.end),
      body: body.bytes.subarray(body.start, body.end),
    },
  };
}

function addPuts(
  outgoing: OutgoingMessages,
  { number, count, position }: Extract<WriteMessage, { kind: 'puts' }>,
): void {
  for (let index = 0; index < count; index += 1) {
    outgoing.addPut(number + index, { ...position, lsn: position.lsn + index });
  }
}

describe('the messages between a replica and the primary about writes', () => {
  it('arrive as they were sent, however their bytes are split (slow)', () => {
    fc.assert(
      fc.property(
        fc.array(MESSAGE, { maxLength: 20 }),
        fc.array(fc.integer({ min: 1, max: 700 }), { minLength: 1 }),
        (messages, pieces) => {
          const incoming = new IncomingMessages();
          const bytes = encoded(messages);
          const received: SentMessage[] = [];
          for (let at = 0, turn = 0; at < bytes.length; turn += 1) {
            const end = at + pieces[turn % pieces.length]!;
            received.push(...[...incoming.push(bytes.subarray(at, end))].map(asSent));
            at = end;
          }
          expect(received).to.deep.equal(messages);
        },
      ),
    );
  });

  it('are refused cleanly if they are malformed, whatever the bytes are', () => {
    const body = Buffer.from('value');
    const true_ = encoded([
      {
        kind: 'write',
        number: 1,
        timeoutMs: 1,
        write: { method: 'POST', target: '/set/key', headers: { accept: '*/*' }, body },
      },
      { kind: 'answer', number: 1, response: { status: 200, headers: { etag: '"1"' }, body } },
    ]);
    fc.assert(
      fc.property(
        fc.oneof(
          fc.uint8Array({ maxLength: 100 }),
          fc
            .tuple(fc.nat({ max: true_.length - 1 }), fc.nat({ max: 255 }))
            .map(([at, byte]) =>
              Buffer.concat([true_.subarray(0, at), Buffer.of(byte), true_.subarray(at + 1)]),
            ),
        ),
        (bytes) => {
          try {
            for (const message of new IncomingMessages().push(bytes)) {
              expect(message.number).to.be.at.least(0);
            }
          } catch (error) {
            if (!isShiplogError(error, 'peer-protocol')) throw error;
          }
        },
      ),
    );
  });
});
