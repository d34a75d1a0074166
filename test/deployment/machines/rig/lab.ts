import assert from 'node:assert';
import { readFileSync } from 'node:fs';
import { networkInterfaces } from 'node:os';
import { join } from 'node:path';
import { BRIDGE, Lan } from '../../../integration/init/lan.ts';
import { BUCKET_ORIGIN, startBucket } from '../../../integration/init/site-bucket.ts';
import { bundleArchive } from '../../../support/release-bundle.ts';
import { NetworkNamespace } from '../../../faults/torture/rig/network-namespace.ts';
import { Workbench } from '../../../faults/torture/rig/workbench.ts';
import { guestImage } from '../images/images.ts';
import { Guest, type GuestOptions } from './guest.ts';
import type { Access } from './pair.ts';

/** With these flags, `shiplog init` takes the lab's bucket as arbiter and archive. */
export const BUCKET_FLAGS = `--bucket 's3://backups/shop?endpoint=${BUCKET_ORIGIN}' --bucket-credentials-file aws-credentials`;

/** A LAN with a bucket, whose machines are emulated. The test's own process is on the workstation. */
export class Lab extends Lan {
  readonly #guests: Guest[] = [];

  static async open(): Promise<Lab> {
    const isIsolated = Object.keys(networkInterfaces()).every((name) => name === 'lo');
    assert(isIsolated, 'a lab needs an empty network namespace: use `npm run test:machines`');
    NetworkNamespace.own.run('ip', 'link', 'set', 'lo', 'up');
    const lab = new Lab(Workbench.open(), NetworkNamespace.own);
    await startBucket(lab);
    return lab;
  }

  /** Boots a new machine. */
  async addGuest(address: string, options?: GuestOptions): Promise<Guest> {
    const guest = new Guest(this, address, await guestImage(), options);
    this.#guests.push(guest);
    await guest.create();
    await guest.powerOn();
    // A copy or a script would otherwise take half of the processor from a node.
    await guest.run('systemctl set-property ssh CPUWeight=30');
    return guest;
  }

  /** Returns the file of this checkout's bundle. It is compressed, because guests copy and hash it slowly. */
  async makeBundle(): Promise<string> {
    await this.type(`zcat '${await bundleArchive()}' | gzip --fast >shiplog.tar.gz`);
    return 'shiplog.tar.gz';
  }

  /** Returns what the folder `client` of `shiplog init` gives an application. */
  clientAccess(): Access {
    const folder = join(this.home, 'shiplog-cluster/client');
    return {
      urls: readFileSync(join(folder, 'urls'), 'utf8').trim().split('\n'),
      tokenFile: join(folder, 'write.token'),
      ca: readFileSync(join(folder, 'ca.pem'), 'utf8'),
    };
  }

  /** Prints the output of a command on each machine, if the test has failed. */
  async explainFailure(test: Mocha.Test | undefined, command: string): Promise<void> {
    if (test?.state !== 'failed') return;
    console.log(test.err);
    for (const guest of this.#guests) {
      console.log(`On ${guest.address}:\n${await guest.run(command).catch(String)}`);
    }
  }

  async close(): Promise<void> {
    await Promise.all(this.#guests.map((guest) => guest.remove()));
    await this.type(`ip link delete ${BRIDGE}`);
    this.workbench.close();
  }
}
