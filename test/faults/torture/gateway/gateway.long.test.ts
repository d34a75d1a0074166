import { testShortRounds } from '../runner/short-rounds.ts';
import { gateway } from './gateway.ts';

/** The test runner starts no other test beside this one: see test/support/test-batches.ts. */
describe('torture of the gateway, a few rounds of it', () => {
  testShortRounds([gateway]);
});
