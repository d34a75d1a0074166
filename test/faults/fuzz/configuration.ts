/** Configuration from file, environment and flags: accepted, or every mistake named. */
import { expect } from 'chai';
import * as fc from 'fast-check';

import { isShiplogError } from '../../../lib/base/errors.ts';
import { composeConfig } from '../../../lib/config/load.ts';
import { OPTION_NAMES, variableOf } from '../../../lib/config/schema.ts';
import { type FuzzTarget, always } from './fuzz-target.ts';
import { type Json, spoiledBytes, spoiledJson } from './spoiled.ts';

const GOOD: Json = {
  name: 'primary',
  dataDir: '/var/lib/shiplog',
  host: '127.0.0.1',
  port: 4455,
  advertise: 'http://10.0.0.1:4455',
  peers: ['http://10.0.0.2:4455'],
  allowedHosts: ['shiplog.example'],
  replicaWrites: 'forward',
  segmentBytes: '64MiB',
  readyLagMs: '5s',
  ackDefault: 'local',
  ackMinimum: 1,
  logLevel: 'info',
  newCluster: false,
  arbiter: 'etcd://10.0.0.5:2379,10.0.0.6/shop',
};

const text = fc.oneof(
  spoiledJson([GOOD]).map((document) => JSON.stringify(document)),
  spoiledBytes([Buffer.from(JSON.stringify(GOOD, null, 2))]).map((bytes) => bytes.toString('utf8')),
);
const option = fc.tuple(
  fc.constantFrom(...OPTION_NAMES),
  fc.oneof(
    fc.constantFrom('', '0', '-1', '1e9', '1GiB', '5s', 'http://a:1', '[::]', 'all', ','),
    fc.string({ maxLength: 10 }),
  ),
);

export const configuration: FuzzTarget = {
  name: 'configuration',
  cases: 2_500,
  open: async () => ({
    property: always(
      fc.tuple(text, fc.array(option, { maxLength: 2 }), fc.array(option, { maxLength: 2 })),
      ([file, variables, flags]) => {
        const environment = Object.fromEntries(variables.map(([name, value]) => [variableOf(name), value]));
        try {
          composeConfig({ file: 'node.json', environment, flags: Object.fromEntries(flags) }, file);
        } catch (error) {
          expect(
            isShiplogError(error, 'bad-config') || isShiplogError(error, 'bad-flag'),
            String(error),
          ).to.equal(true);
          expect((error as Error).message).not.to.equal('');
        }
      },
    ),
  }),
};
