import { expect } from 'chai';

import { MIB } from '../../../lib/base/limits.ts';
import type { TransportResponse } from '../../../lib/env/network/transport.ts';
import type { ForwardedWriteSender, ReceivedWrite } from '../../../lib/cluster/forwarding/forwarded-write.ts';
import { WriteIntake } from '../../../lib/cluster/forwarding/write-intake.ts';
import { IncomingMessages, OutgoingMessages } from '../../../lib/cluster/forwarding/write-messages.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { FakeClock } from '../../support/fake-clock.ts';

const WRITE = { method: 'POST', target: '/set/k', headers: {}, body: Buffer.from('v') };

/** The primary's end, whose peer says what `chunks` yields. */
function serve(
  clock: FakeClock,
  chunks: AsyncIterable<Uint8Array>,
): { response: TransportResponse; carriedOut: () => number } {
  let carriedOut = 0;
  const execute = (_write: ReceivedWrite, sender: ForwardedWriteSender): void => {
    carriedOut += 1;
    sender.onAnswer({ status: 200, headers: {}, body: Buffer.alloc(1_000) });
  };
  const response = new WriteIntake({ clock, logger: SILENT_LOGGER, execute }).serve({
    method: 'POST',
    target: '/peer/writes',
    headers: {},
    body: chunks,
  });
  return { response, carriedOut: () => carriedOut };
}

function writes(...numbers: readonly number[]): Buffer {
  const outgoing = new OutgoingMessages();
  for (const number of numbers) outgoing.addWrite(number, 5_000, WRITE);
  return outgoing.take();
}

describe('WriteIntake', () => {
  it('drops the connection on an unexpected message or a duplicated write', async () => {
    const answer = new OutgoingMessages();
    answer.addAnswer(1, { status: 200, headers: {}, body: Buffer.alloc(0) });
    const lying = Buffer.alloc(100);
    lying.writeUInt32LE(0xffff_fff0);
    for (const [bytes, expected] of [
      [Buffer.alloc(100), 0],
      [lying, 0],
      [answer.take(), 0],
      [writes(2), 0],
      [writes(1, 1, 2), 1],
      [writes(1, 3), 1],
    ] as const) {
      const clock = new FakeClock();
      const { response, carriedOut } = serve(
        clock,
        (async function* () {
          yield bytes;
          await new Promise(() => {});
        })(),
      );
      await clock.untilTrue(() => response.abort!.aborted);
      expect(carriedOut()).to.equal(expected);
    }
  });

  it('drops the connection if the replica is silent for too long', async () => {
    const clock = new FakeClock();
    const { response } = serve(
      clock,
      (async function* () {
        yield writes(1);
        await new Promise(() => {});
      })(),
    );
    await clock.advance(9_000);
    expect(response.abort!.aborted).to.equal(false);
    await clock.advance(2_000);
    expect(response.abort!.aborted).to.equal(true);
  });

  it('answers consecutive puts in one message', async () => {
    const position = { epochNumber: 1, epochTag: 'c04d', lsn: 7 };
    let lsn = position.lsn;
    const execute = (_write: ReceivedWrite, sender: ForwardedWriteSender): void =>
      sender.onPut({ ...position, lsn: lsn++ });
    const clock = new FakeClock();
    const { body } = new WriteIntake({ clock, logger: SILENT_LOGGER, execute }).serve({
      method: 'POST',
      target: '/peer/writes',
      headers: {},
      body: (async function* () {
        yield writes(1, 2, 3);
        await new Promise(() => {});
      })(),
    });
    const { value } = await clock.until(body[Symbol.asyncIterator]().next());
    expect([...new IncomingMessages().push(value)]).to.deep.equal([
      { kind: 'puts', number: 1, count: 3, position },
    ]);
  });

  it('takes no more writes while the peer does not read its answers', async () => {
    const clock = new FakeClock();
    const { carriedOut } = serve(
      clock,
      (async function* () {
        for (let number = 1; ; number += 1) yield writes(number);
      })(),
    );
    await clock.advance(5_000);
    expect(carriedOut()).to.be.within(MIB / 1_100, MIB / 900);
  });
});
