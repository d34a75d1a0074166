/** A client waits for each reply, turns to any of three gateways, and has to get Valkey's answer. */
import { expect } from 'chai';
import { requires } from '../../support/requires.ts';
import { playRound } from './play-round.ts';
import { roundOf } from './round.ts';
import { REPLAYED_SEED, msPerVariantOf, seedsFor } from './seeds.ts';
import { TwinServers } from './twin-servers.ts';
import { VARIANTS } from './variants.ts';

describe('three gateways on a pair', () => {
  before(function () {
    requires(this, 'valkey-server');
  });

  for (const variant of VARIANTS) {
    it(`answer as one Valkey does ${variant.title}`, async function () {
      this.timeout(this.timeout() + (msPerVariantOf(VARIANTS) ?? 0));
      await using servers = await TwinServers.start(variant);
      let roundCount = 0;
      for (const seed of seedsFor(variant)) {
        const story = await playRound(servers, roundOf(seed, variant));
        if (story !== undefined) expect.fail(story);
        roundCount += 1;
      }

      const figures = await servers.figures();
      console.log(`${roundCount} rounds: ${JSON.stringify(figures)}`);
      for (const figure of variant.absentFigures) expect(figures[figure], figure).to.equal(0);
      // A single round need not use every feature.
      if (REPLAYED_SEED !== undefined) return;
      for (const figure of variant.figures) expect(figures[figure], figure).to.be.above(0);
    });
  }
});
