/** Clients block on three gateways, and have to get Valkey's replies in Valkey's order. */
import { expect } from 'chai';
import { requires } from '../../../support/requires.ts';
import { REPLAYED_SEED, msPerVariantOf, seedsFor } from '../seeds.ts';
import { TwinServers } from '../twin-servers.ts';
import { BLOCKED_VARIANTS } from '../variants.ts';
import { BlockedPlay } from './blocked-play.ts';
import { blockedRoundOf } from './blocked-round.ts';

describe('the blocked clients of three gateways', () => {
  before(function () {
    requires(this, 'valkey-server');
  });

  for (const variant of BLOCKED_VARIANTS) {
    it(`are served as by one Valkey ${variant.title}`, async function () {
      this.timeout(this.timeout() + (msPerVariantOf(BLOCKED_VARIANTS) ?? 0));
      await using servers = await TwinServers.start(variant);
      let roundCount = 0;
      let wokenCount = 0;
      for (const seed of seedsFor(variant, BLOCKED_VARIANTS)) {
        const play = new BlockedPlay(servers);
        const story = await play.play(blockedRoundOf(seed));
        if (story !== undefined) expect.fail(`LIKE_VALKEY_SEED=${seed}\n${story}`);
        roundCount += 1;
        wokenCount += play.wokenCount;
      }
      console.log(`${roundCount} rounds: ${wokenCount} clients were woken`);
      if (REPLAYED_SEED === undefined) expect(wokenCount).to.be.above(0);
    });
  }
});
