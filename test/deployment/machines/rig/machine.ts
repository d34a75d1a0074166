import type { Guest } from './guest.ts';
import { BUCKET_FLAGS, type Lab } from './lab.ts';
import { Pair } from './pair.ts';
import { waitUntil } from './wait-until.ts';

export const PRINT_JOURNAL =
  "journalctl --unit 'shiplog*' --no-hostname | grep -v 'a call was slow' | tail -n 40";

export const READ_REPLICA_URL = 'https://10.0.0.3:4455';

/** A guest that runs one node of `shiplog init` under systemd. */
export class Machine {
  readonly guest: Guest;
  readonly name: string;
  readonly unit: string;

  constructor(guest: Guest, name: string) {
    this.guest = guest;
    this.name = name;
    this.unit = `shiplog@${name}`;
  }

  /** Copies the node's folder as it is now, and runs its script. */
  async install(flags = ''): Promise<string> {
    await this.guest.receive(`shiplog-cluster/${this.name}`);
    return this.guest.run(`sh ${this.name}/install.sh ${flags}`);
  }

  /** The gateway waits as long for the cluster as the tests' other client does. */
  async installGateway(flags = ''): Promise<string> {
    const dropIn = '[Service]\nEnvironment="GATEWAY_FLAGS=--timeout 60s"';
    const directory = '/etc/systemd/system/shiplog-redis.service.d';
    await this.guest.run(`mkdir -p ${directory} && echo '${dropIn}' >${directory}/timeout.conf`);
    await this.guest.receive('shiplog-cluster/client');
    return this.guest.run(`sh client/install-gateway.sh ${flags}`);
  }

  /** Returns what an application needs to reach the gateway. */
  async gateway(): Promise<Pick<Guest, 'forward'> & { readonly password: string }> {
    const password = await this.guest.run('cat /etc/shiplog-client/redis.password');
    return { forward: (port) => this.guest.forward(port), password: password.trim() };
  }

  /** Resolves as soon as systemd calls the node started. */
  async reboot(): Promise<void> {
    await this.guest.reboot();
    await waitUntil(async () => (await this.property('ActiveState')) === 'active');
  }

  systemctl(verb: string): Promise<string> {
    return this.guest.run(`systemctl ${verb} ${this.unit}`);
  }

  property(name: string): Promise<string> {
    return this.systemctl(`show --value --property ${name}`);
  }

  /** Returns a function that reads the unit's journal from now on, with further flags of `journalctl`. */
  async followJournal(): Promise<(flags?: string) => Promise<string>> {
    const now = await this.guest.run('date +%s');
    return (flags = '') => this.guest.run(`journalctl --unit ${this.unit} --since @${now} ${flags}`);
  }
}

export interface InstalledPair {
  readonly machines: readonly [Machine, Machine];
  readonly pair: Pair<Machine>;
}

/** Boots two machines, the second with an old systemd, and sets them up as docs/operate/production.md says. */
export async function installPair(
  lab: Lab,
  program: string,
  bundle: string,
  { processorsOfSecond = 1 } = {},
): Promise<InstalledPair> {
  await lab.type(`'${program}' init 10.0.0.1 10.0.0.2 --package '${bundle}' ${BUCKET_FLAGS}`);
  const [first, second] = await Promise.all([
    lab.addGuest('10.0.0.1'),
    lab.addGuest('10.0.0.2', { systemd: 247, processors: processorsOfSecond }),
  ]);
  const machines = [new Machine(first, 'node1'), new Machine(second, 'node2')] as const;
  await Promise.all(machines.map((machine) => machine.install()));
  return { machines, pair: new Pair(machines, lab.clientAccess()) };
}

/** Boots a third machine, and sets it up as docs/operate/machines.md says. */
export async function installReadReplica(lab: Lab): Promise<Machine> {
  const { hostname } = new URL(READ_REPLICA_URL);
  await lab.type(`bin/shiplog init add ${hostname} --read-replica`);
  const machine = new Machine(await lab.addGuest(hostname), 'node3');
  await machine.install();
  return machine;
}
