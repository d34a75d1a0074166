import { effort } from '../../support/effort.ts';
import { gateway } from './gateway/gateway.ts';
import { autoFailoverPair } from './rows/auto-failover.ts';
import { inTurn } from './rows/in-turn.ts';
import { killPrimary } from './rows/kill-primary.ts';
import { ROWS } from './rows/rows.ts';
import { syncOrder } from './rows/sync-order.ts';
import { testShortRounds } from './runner/short-rounds.ts';

/** `npm run torture` runs all rounds; README.md describes the rows. The row `gateway` has a test file of its own. */
describe('torture, a few rounds of it', () => {
  testShortRounds(
    effort({
      quick: [inTurn, killPrimary, syncOrder, autoFailoverPair],
      full: ROWS.filter((row) => row !== gateway),
    }),
  );
});
