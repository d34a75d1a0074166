import { expect } from 'chai';
import { type ErrorCode, ShiplogError } from '../../../lib/base/errors.ts';
import { problemText } from '../../../lib/protocol/problem.ts';
import type {
  ForwardListener,
  ForwardedResponse,
  WriteRoute,
} from '../../../lib/cluster/forwarding/forwarded-write.ts';
import { RepeatedForward } from '../../../lib/cluster/forwarding/repeated-forward.ts';
import { rejectionOf } from '../../env/rejection.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { type Forwarded, told } from '../../support/forward.ts';

const answer = (status: number, body = 'OK'): ForwardedResponse => ({
  status,
  headers: {},
  body: Buffer.from(body),
});
const problem = (code: ErrorCode): ForwardedResponse => {
  const error = new ShiplogError(code, code);
  return answer(error.status, problemText(error));
};

describe('a forwarded write with an idempotency key', () => {
  /**
   * @param ends of its attempts, one after the other; the last one again and again.
   * @returns where they went, and what the client hears.
   */
  function forward(
    ends: readonly (ForwardedResponse | ErrorCode)[],
    routes: readonly (WriteRoute | ErrorCode)[] = [{ kind: 'forward', primaryUrl: 'one' }],
  ): { readonly sent: string[]; readonly heard: Promise<Forwarded> } {
    const clock = new FakeClock();
    const sent: string[] = [];
    const [left, ways] = [[...ends], [...routes]];
    const send = (url: string, _timeoutMs: number, listener: ForwardListener): void => {
      sent.push(url);
      const end = left.length > 1 ? left.shift()! : left[0]!;
      if (typeof end === 'string') listener.onFailed(new ShiplogError(end, end));
      else listener.onAnswer(end);
    };
    const route = (): WriteRoute => {
      const next = ways.length > 1 ? ways.shift()! : ways[0]!;
      if (typeof next === 'string') throw new ShiplogError(next, next);
      return next;
    };
    const heard = told((listener) =>
      send(
        'first',
        1_000,
        new RepeatedForward({ clock, deadlineMs: clock.monotonicMs() + 1_000, route, send, listener }),
      ),
    );
    heard.catch(() => {});
    return { sent, heard: clock.until(heard) };
  }

  it('is sent again if its response was lost, even to another primary', async () => {
    const { sent, heard } = forward(
      ['outcome-unknown', problem('outcome-unknown'), answer(200)],
      [
        { kind: 'forward', primaryUrl: 'one' },
        { kind: 'forward', primaryUrl: 'two' },
      ],
    );
    expect(await heard).to.deep.equal(answer(200));
    expect(sent).to.deep.equal(['first', 'one', 'two']);
    expect(await forward(['outcome-unknown'], [{ kind: 'local' }]).heard).to.equal('local');
  });

  it('never reports that nothing was written if an earlier attempt may have been executed', async () => {
    const { sent, heard } = forward(['outcome-unknown', 'no-primary', problem('overloaded')]);
    expect(await rejectionOf(heard)).to.include({ code: 'outcome-unknown' });
    expect(sent.length).to.be.within(5, 11);
    expect(await rejectionOf(forward(['outcome-unknown'], ['no-primary']).heard)).to.include({
      code: 'outcome-unknown',
    });
    expect(
      await forward(
        ['outcome-unknown', answer(200)],
        ['no-primary', 'no-primary', { kind: 'forward', primaryUrl: 'next' }],
      ).heard,
    ).to.deep.equal(answer(200));
  });

  it('is sent only once if its outcome is known', async () => {
    for (const end of [answer(412), problem('ack-timeout'), problem('overloaded')]) {
      const { sent, heard } = forward([end]);
      expect(await heard).to.deep.equal(end);
      expect(sent).to.deep.equal(['first']);
    }
    expect(await rejectionOf(forward(['no-primary']).heard)).to.include({ code: 'no-primary' });
  });
});
