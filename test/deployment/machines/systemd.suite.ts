/** The life of a pair as the manual describes it. The tests run in this order, on the same machines. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { PROJECT } from '../package/user-machine.ts';
import { Lab } from './rig/lab.ts';
import {
  installPair,
  installReadReplica,
  type Machine,
  PRINT_JOURNAL,
  READ_REPLICA_URL,
} from './rig/machine.ts';
import type { Pair } from './rig/pair.ts';
import { waitUntil } from './rig/wait-until.ts';
import { whileCounting } from './rig/while-counting.ts';

const BACKLOG_BYTES = 10_000_000;
const CATCH_UP_SECONDS = 40;

describe('a pair under systemd', () => {
  let lab: Lab;
  let machines: readonly [Machine, Machine];
  let pair: Pair<Machine>;

  const onBoth = <Result>(step: (machine: Machine) => Promise<Result>) => Promise.all(machines.map(step));

  before(async () => {
    lab = await Lab.open();
    // The second machine runs a node and a gateway, so it gets a processor for each.
    ({ machines, pair } = await installPair(lab, 'bin/shiplog', await lab.makeBundle(), {
      processorsOfSecond: 2,
    }));
  });
  afterEach(async function () {
    await onBoth(({ guest }) => guest.powerOn());
    await lab.explainFailure(this.currentTest, PRINT_JOURNAL);
  });
  after(() => lab.close());

  it('comes back when both machines lose power right after install.sh', async () => {
    await onBoth(({ guest }) => guest.pullPlug());
    await onBoth(({ guest }) => guest.powerOn());
    await pair.untilReady();
    const flags = '--token-file shiplog-cluster/admin.token --ca-file shiplog-cluster/ca.pem';
    expect(await lab.type(`bin/shiplog status https://10.0.0.1:4455 ${flags}`)).to.include('node2');
  });

  it('names its process, and runs it without privileges', async () => {
    const [machine] = machines;
    const pid = await machine.property('MainPID');
    expect(await machine.guest.run(`ps -o comm=,user= ${pid}`)).to.match(/^shiplog +shiplog$/);
  });

  it('hands over at `systemctl stop`, and shows the new roles in `systemctl status`', () =>
    pair.underWrites(async ({ primary, replica }, writer) => {
      const journal = await replica.followJournal();
      await primary.systemctl('stop');
      await writer.untilMoreWrites();
      const result = await primary.property('Result');
      await primary.systemctl('start');

      expect(result).to.equal('success');
      expect(await journal()).not.to.include('the primary is gone');
      await pair.untilReady();
      expect(await replica.property('StatusText')).to.match(/^primary/);
      expect(await primary.property('StatusText')).to.match(/^replica/);
    }));

  it("fails over when the primary's plug is pulled, and warns in the journal", () =>
    pair.underWrites(async ({ primary, replica }, writer) => {
      const journal = await replica.followJournal();
      await primary.guest.pullPlug();
      await writer.untilMoreWrites();
      await primary.guest.powerOn();

      const warnings = await journal('--priority warning');
      expect(warnings).to.include('the primary is gone').and.not.to.include('"level":"info"');
    }));

  it("goes on alone when the replica's plug is pulled", () =>
    pair.underWrites(async ({ replica }, writer) => {
      await replica.guest.pullPlug();
      await writer.untilMoreWrites();
      await replica.guest.powerOn();
    }));

  it('hands over when the primary reboots', () =>
    pair.underWrites(async ({ primary, replica }) => {
      const journal = await replica.followJournal();
      await primary.guest.reboot();
      expect((await pair.statusOf(replica)).role).to.equal('primary');
      expect(await journal()).not.to.include('the primary is gone');
    }));

  it('goes on alone when the replica reboots', () =>
    pair.underWrites(({ replica }) => replica.guest.reboot()));

  it('reboots both machines in turn, and waits only for systemd', () =>
    pair.underWrites(async ({ primary, replica }, writer) => {
      const journal = await primary.followJournal();
      await replica.systemctl('stop');
      // The backlog takes the replica longer than the unit's TimeoutStopSec, so the primary has to extend that.
      await pair.writeBallast(BACKLOG_BYTES);
      await replica.guest.whileLinkIsSlow(BACKLOG_BYTES / CATCH_UP_SECONDS, async () => {
        await replica.reboot();
        await primary.reboot();
      });
      await writer.untilMoreWrites();

      expect(await journal())
        .to.include('waiting for a replica to catch up')
        .and.to.include('handing over before the stop')
        .and.not.to.include('SIGKILL');
      expect((await pair.statusOf(replica)).role).to.equal('primary');
    }));

  it("fails over when the primary's disk hangs, and lets the watchdog restart that node", () =>
    pair.underWrites(async ({ primary }, writer) => {
      const journal = await primary.followJournal();
      const pid = await primary.property('MainPID');
      await primary.guest.whileDataDiskHangs(async () => {
        await writer.untilMoreWrites();
        await waitUntil(async () => (await journal()).includes('Watchdog timeout'));
      });
      expect((await pair.untilReady()).replica.name).to.equal(primary.name);
      expect(await primary.property('MainPID')).not.to.equal(pid);
    }));

  it('fails `systemctl reload` with a broken file, and reloads a mended one without a restart', () =>
    pair.underWrites(async ({ replica }) => {
      const { guest, name, unit } = replica;
      const file = `/etc/shiplog/${name}.json`;
      const journal = await replica.followJournal();
      const pid = await replica.property('MainPID');

      await guest.run(`cp ${file} sound.json && echo broken >>${file}`);
      const hasReloaded = await guest.succeeds(`systemctl reload ${unit}`);
      await guest.run(`cp sound.json ${file}`);
      expect(hasReloaded).to.be.false;
      expect(await journal('--priority warning')).to.include(file);

      const laterJournal = await replica.followJournal();
      await replica.systemctl('reload');
      await waitUntil(async () => (await laterJournal()).includes('SIGHUP'));
      expect(await replica.property('MainPID')).to.equal(pid);
    }));

  describe('with a gateway on the second machine', () => {
    let host: Machine;

    before(async () => {
      host = machines[1];
      await host.installGateway();
    });

    it('starts the gateway after a power cut, and counts exactly through its restart and a handover', async () => {
      await host.guest.pullPlug();
      await host.guest.powerOn();
      await pair.untilReady();
      await whileCounting(await host.gateway(), async (writer) => {
        await host.guest.run('systemctl restart shiplog-redis');
        await writer.untilMoreWrites();
        await pair.underWrites(async ({ primary }) => {
          await primary.systemctl('restart');
        });
      });
    });

    it('rotates tokens without a failed write', async () => {
      const oldToken = readFileSync(lab.clientAccess().tokenFile, 'utf8');
      await whileCounting(await host.gateway(), () =>
        pair.underWrites(async () => {
          await lab.type('bin/shiplog init rotate-token client-write replication');
          await onBoth((machine) => machine.install());
          expect(await lab.type('bin/shiplog init retire-tokens').catch(String)).to.include(
            'nothing is retired',
          );
          expect(await host.installGateway()).to.include('reloaded');
          // The JavaScript client keeps to the old token until a node refuses it.
          await lab.type('bin/shiplog init retire-tokens --force');
          await onBoth((machine) => machine.install());
        }),
      );
      for (const machine of machines) {
        expect(await pair.statusOf(machine, oldToken).catch(String)).to.include('401');
      }
    });

    it('uninstalls all but the data, and takes the node back with its tokens as a credential', () =>
      pair.underWrites(async (_, writer) => {
        const { nodeId } = await pair.statusOf(host);
        await host.guest.run(
          `sh client/install-gateway.sh --uninstall && sh ${host.name}/install.sh --uninstall`,
        );
        await writer.untilMoreWrites();
        expect(
          await host.guest.run("find /etc /opt /usr/local /run/shiplog* -name '*shiplog*' || true"),
        ).to.equal('');
        expect(await host.guest.run('ss --no-header --listening --numeric --tcp')).not.to.match(
          /:(4455|6379) /,
        );

        await host.guest.receive(join(PROJECT, 'config/systemd/credentials.conf'));
        await host.guest.run('install -D -m 644 -t /etc/systemd/system/shiplog@.service.d credentials.conf');
        await host.install();
        expect(await pair.statusOf(host)).to.include({ nodeId });
        await host.guest.run('chmod 600 /etc/shiplog/tokens');
        await host.systemctl('reload');
      }));
  });

  it('adds a read replica, which follows through a restart of the primary and its own power cut', async () => {
    const { guest } = await installReadReplica(lab);
    await pair.underWrites(async ({ primary }) => {
      await primary.systemctl('restart');
      await guest.pullPlug();
      await guest.powerOn();
    });
    await pair.expectReadReplica(READ_REPLICA_URL);
  });
});
