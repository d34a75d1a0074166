import { expect } from 'chai';
import { formatPosition } from '../../lib/protocol/position.ts';
import { GUESSED_DEADLINE_ERROR_MS_MAX, provisionalPosition } from '../../lib/protocol/turn-document.ts';
import { Guesses } from '../../lib/redis/store/guesses.ts';
import { TestCluster } from '../support/cluster.ts';
import type { CannedAnswer } from './faulty-link.ts';
import { GatewayRig, WRITES } from './gateway-rig.ts';

describe('the guess after a write', () => {
  function isKept(deadlineMs: number | undefined, delayMs: number): boolean {
    const guesses = new Guesses();
    guesses.note('key', undefined);
    guesses.noteWritten('key', { value: 'v', deadlineMs }, '1.abcd-7', delayMs);
    return guesses.of(['key'], 0) !== undefined;
  }

  it('is dropped if the write took so long that its deadline is vague', () => {
    expect(isKept(60_000, GUESSED_DEADLINE_ERROR_MS_MAX)).to.equal(true);
    expect(isKept(60_000, GUESSED_DEADLINE_ERROR_MS_MAX + 1)).to.equal(false);
  });

  it('is kept after a slow write of a key without a deadline', () => {
    expect(isKept(undefined, 10_000)).to.equal(true);
  });
});

describe('a guess with a provisional position', () => {
  let cluster: TestCluster;
  before(async () => {
    cluster = await TestCluster.create();
  });
  after(() => cluster.dispose());

  it('does not abort a transaction whose WATCH has seen that very write', async () => {
    await using rig = await GatewayRig.start(await cluster.start('node'), { hasNearCache: false });
    await rig.wire.call('set', 'k', 'seen');
    await rig.wire.call('watch', 'k');
    // The link acts as a primary that grants a turn while the row is being synced, and later confirms that row.
    const position = formatPosition(provisionalPosition(0.5));
    const turn = { id: 'granted', rows: [{ key: `${rig.prefix}0/k`, value: 'seen', position }] };
    const refusal = { code: 'precondition-failed', detail: 'a key has changed', turn };
    const confirmation = { position: null, ack: 'local', results: [{ outcome: 'absent' }] };
    const headers = { 'content-type': 'application/json' };
    const confirm = (request: string): CannedAnswer | undefined =>
      request.includes(position) ? { status: 200, headers, body: JSON.stringify(confirmation) } : undefined;
    rig.link.answers = (request) => {
      if (!WRITES.test(request)) return undefined;
      rig.link.answers = confirm;
      return { status: 412, headers, body: JSON.stringify(refusal) };
    };

    const replies = await rig.wire.pipeline([['multi'], ['append', 'k', '!'], ['exec']]);
    expect(replies.at(-1)).to.equal('*1\r\n:5\r\n');
    expect(await rig.stored('k')).to.equal('seen!');
  });
});
