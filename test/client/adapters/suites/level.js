// This file runs abstract-level's own test suite. Each database of the suite gets its own key prefix.
import suite from 'abstract-level/test/index.js';
import test from 'tape';
import { ShiplogLevel } from '../../../../lib/client/adapters/level.ts';
import { connect } from '../../../../lib/client/index.ts';

const client = connect(process.env.URLS.split(','));
let count = 0;

suite({
  test,
  factory: (options) => new ShiplogLevel(client, { ...options, prefix: `level-${(count += 1)}/` }),
});
