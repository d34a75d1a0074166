/** A pair of the previous release, with a gateway on one machine, is upgraded to this checkout. */
import { join } from 'node:path';
import { expect } from 'chai';
import manifest from '../../../package.json' with { type: 'json' };
import { releases } from '../../support/previous-version.ts';
import { BUNDLE_NAME, unpackBundle } from '../../support/release-bundle.ts';
import { previousRelease } from './images/images.ts';
import { Lab } from './rig/lab.ts';
import {
  installPair,
  installReadReplica,
  type Machine,
  PRINT_JOURNAL,
  READ_REPLICA_URL,
} from './rig/machine.ts';
import type { Pair } from './rig/pair.ts';
import { whileCounting } from './rig/while-counting.ts';

/** The scripts would keep the previous release while the checkout still has its version. */
const FORWARD = manifest.version === releases()[0]!.version ? '--use-package' : '';

describe('an upgrade', () => {
  let lab: Lab;
  let machines: readonly [Machine, Machine];
  let pair: Pair<Machine>;
  let gatewayHost: Machine;

  before(async () => {
    lab = await Lab.open();
    const release = await previousRelease();
    const program = join(release, 'program/bin/shiplog');
    ({ machines, pair } = await installPair(lab, program, join(release, 'shiplog.tar.gz')));
    gatewayHost = machines[0];
    await gatewayHost.installGateway();
  });
  afterEach(function () {
    return lab.explainFailure(this.currentTest, PRINT_JOURNAL);
  });
  after(() => lab.close());

  it('loses no write, even if the scripts of both machines start together', async () => {
    await lab.type(`bin/shiplog init upgrade ${await lab.makeBundle()}`);
    const gateway = await gatewayHost.gateway();
    await pair.underWrites(() =>
      whileCounting(gateway, async () => {
        await Promise.all(machines.map((machine) => machine.install(`--wait 600 ${FORWARD}`)));
        await gatewayHost.installGateway(FORWARD);
      }),
    );
    for (const machine of machines) {
      expect(await pair.statusOf(machine)).to.include({ version: manifest.version });
    }
  });

  it('gives the upgraded pair a read replica', async () => {
    await installReadReplica(lab);
    await pair.expectReadReplica(READ_REPLICA_URL);
  });

  it('goes back if the new node does not start, although the gateway already runs that version', async () => {
    await lab.type(`bin/shiplog init upgrade ${await makeBrokenBundle()}`);
    await gatewayHost.installGateway();
    await pair.underWrites(async () => {
      const failure = await gatewayHost.install('--wait 600').then(() => 'none', String);
      expect(failure).to.include(`went back to Shiplog ${manifest.version}, which runs again`);
    });
    expect(await pair.statusOf(gatewayHost)).to.include({ version: manifest.version });
    await pair.expectReadReplica(READ_REPLICA_URL);
  });

  /** Returns the file of a newer version, in which every command works but `serve`. */
  async function makeBrokenBundle(): Promise<string> {
    await unpackBundle(lab.home);
    await lab.type(`set -e
      sed -i 's/^  "version": ".*"/  "version": "999.0.0"/' ${BUNDLE_NAME}/package.json
      sed -i '2i [ "$1" != serve ] || exit 1' ${BUNDLE_NAME}/bin/shiplog
      tar --create --use-compress-program 'gzip --fast' --file broken.tar.gz ${BUNDLE_NAME}`);
    return 'broken.tar.gz';
  }
});
