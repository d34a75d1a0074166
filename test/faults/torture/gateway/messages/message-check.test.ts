import { expect } from 'chai';

import { type Publication, type Subscription, checkRead, checkSubscription } from './message-check.ts';

const WRITTEN: readonly Publication[] = [
  { publisher: 'a', number: 1, sentMs: 10, acknowledgedMs: 15 },
  { publisher: 'a', number: 2, sentMs: 20, acknowledgedMs: Infinity },
  { publisher: 'a', number: 3, sentMs: 30, acknowledgedMs: 35 },
  { publisher: 'b', number: 1, sentMs: 32, acknowledgedMs: 40 },
];

const verdictOf = (texts: string, times: Partial<Subscription> = {}): string[] =>
  checkSubscription(
    { name: 'one', fromMs: 0, untilMs: 50, received: texts.split(' '), ...times },
    WRITTEN,
  ).map(({ kind, detail }) => `${kind}: ${detail}`);

describe('the message judge of the gateway campaign', () => {
  it('accepts each message once, and overlapping ones in either order', () => {
    expect(verdictOf('a:1 a:2 a:3 b:1')).to.deep.equal([]);
    expect(verdictOf('a:1 a:2 b:1 a:3')).to.deep.equal([]);
  });

  it('demands no message from before or after the subscription', () => {
    expect(verdictOf('a:2 a:3', { fromMs: 12, untilMs: 37 })).to.deep.equal([]);
    expect(verdictOf('a:1', { untilMs: 25 })).to.deep.equal([]);
  });

  it('finds a missing message, also the first and the last', () => {
    expect(verdictOf('a:2 a:3')).to.deep.equal(['lost: never received: a:1, b:1']);
  });

  it('finds that the message of a write in doubt was skipped', () => {
    expect(verdictOf('a:1 a:3', { untilMs: 16 })).to.deep.equal(['lost: never received: a:2']);
  });

  it('finds a message that came twice', () => {
    expect(verdictOf('a:1 a:2 a:3 a:2 b:1')).to.deep.equal(['phantom: received twice: a:2']);
  });

  it('finds a message whose transaction has written nothing', () => {
    expect(verdictOf('a:1 a:2 a:3 b:1 b:2')).to.deep.equal(['phantom: received without a write: b:2']);
  });

  it('finds messages out of order, of one publisher or of two', () => {
    expect(verdictOf('a:1 a:3 a:2 b:1')).to.deep.equal(['misplaced: received after a later message: a:2']);
    expect(verdictOf('b:1 a:1 a:2 a:3')).to.deep.equal(['misplaced: received after a later message: a:1']);
  });

  it('finds a message that came before its write could be read', () => {
    const kinds = [null, '1', '2', '10'].map((shown) => checkRead('a:2', shown, 'one')?.kind);
    expect(kinds).to.deep.equal(['stale', 'stale', undefined, undefined]);
  });
});
