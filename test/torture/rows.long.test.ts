import { gateway } from './gateway/gateway.ts';
import { ROWS } from './rows/rows.ts';
import { testShortRounds } from './runner/short-rounds.ts';

/** `npm run torture` runs all rounds; README.md describes the rows. The row `gateway` has a test file of its own. */
describe('torture, a few rounds of it', () => {
  testShortRounds(ROWS.filter((row) => row !== gateway));
});
