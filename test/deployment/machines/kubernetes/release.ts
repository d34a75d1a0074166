import { randomUUID } from 'node:crypto';
import { expect } from 'chai';
import { type Access, openAccess } from '../../../../lib/client/admin/access.ts';
import { ShiplogClient } from '../../../../lib/client/admin/shiplog-client.ts';
import { type ConnectOptions, connect } from '../../../../lib/client/index.ts';
import type { StatusDocument } from '../../../../lib/client/admin/status-document.ts';
import type { Lab } from '../rig/lab.ts';
import { waitUntil } from '../rig/wait-until.ts';
import { Writer } from '../rig/writer.ts';

/** Three emulated nodes leave little of two processors. */
export const WRITE_INTERVAL_MS = 1_500;

const PODS = ['shiplog-0', 'shiplog-1', 'shiplog-2'];
/** Kubernetes takes most of a minute to remove a dead machine's pod from the Service. */
const TIMEOUT = '120s';

interface Credentials {
  readonly token: string;
  readonly ca?: string;
}

/** The installed chart as an application sees it. It remembers each write that the Service has acknowledged. */
export class Release {
  readonly #lab: Lab;
  readonly #credentials: Credentials;
  readonly #access: Access;
  readonly #acknowledged: string[] = [];

  private constructor(lab: Lab, credentials: Credentials) {
    this.#lab = lab;
    this.#credentials = credentials;
    this.#access = openAccess(credentials);
  }

  /** @param ca has signed the nodes' certificate, if they have one. */
  static async open(lab: Lab, ca?: string): Promise<Release> {
    const token = atob(
      await lab.type("kubectl get secret shiplog-tokens -o jsonpath='{.data.client-write}'"),
    );
    return new Release(lab, { token, ...(ca !== undefined && { ca }) });
  }

  /**
   * Runs `action` while an application writes through the Service. No write may fail, all pods have to become
   * ready again, and each must then have all writes, also those of earlier calls.
   */
  async underWrites(action: (primary: StatusDocument, writer: Writer) => Promise<void>): Promise<void> {
    const primary = await this.untilReady();
    const client = connect(this.#urlOf('shiplog'), { ...this.#credentials, timeout: TIMEOUT });
    await using writer = new Writer(async () => {
      const key = `written/${randomUUID()}`;
      await client.set(key, key);
      this.#acknowledged.push(key);
    }, WRITE_INTERVAL_MS);
    await writer.untilMoreWrites();
    await action(primary, writer);
    await this.untilReady();
    await writer.untilMoreWrites();
    await this.expectAllWrites();
    console.log(`      ${writer.summary}`);
  }

  /** Waits until all pods are ready and hold every write. Returns the primary's status. */
  async untilReady(): Promise<StatusDocument> {
    let primaries: StatusDocument[] = [];
    await waitUntil(async () => {
      await this.#lab.type(`kubectl wait --for=condition=Ready pod ${PODS.join(' ')}`);
      const statuses = await this.statuses();
      primaries = statuses.filter(({ role }) => role === 'primary');
      expect(primaries).to.have.length(1);
      const { obstacles, record } = primaries[0]!.failover!;
      expect(obstacles).to.be.empty;
      expect(record!.holders).to.have.members(statuses.map(({ nodeId }) => nodeId));
      return true;
    });
    return primaries[0]!;
  }

  /** Returns the status of each pod, in the order of their numbers. */
  statuses(): Promise<StatusDocument[]> {
    return Promise.all(
      PODS.map((pod) => new ShiplogClient({ ...this.#access, url: this.#urlOfPod(pod) }).status()),
    );
  }

  async expectAllWrites(): Promise<void> {
    for (const pod of PODS) await this.#expectAllWritesAt(this.#urlOfPod(pod), { fresh: true });
  }

  async expectAllWritesOnReadReplica(): Promise<void> {
    const url = this.#urlOf('shiplog-read');
    await this.#expectAllWritesAt(url, { read: 'current' });
    const { readReplica, members } = await new ShiplogClient({ ...this.#access, url }).status();
    expect(readReplica).to.be.true;
    expect(members.map(({ name }) => name)).to.have.members(PODS);
  }

  async #expectAllWritesAt(url: string, freshness: ConnectOptions): Promise<void> {
    const expected = [...this.#acknowledged];
    expect(expected).not.to.be.empty;
    const node = connect(url, { ...this.#credentials, timeout: TIMEOUT, ...freshness });
    const stored = new Map<string, string>();
    for await (const { key, value } of node.list({ prefix: 'written/' })) stored.set(key, value);
    const lost = expected.filter((key) => stored.get(key) !== key);
    expect(lost, `the writes that ${url} lacks`).to.be.empty;
  }

  #urlOfPod(pod: string): string {
    return this.#urlOf(`${pod}.shiplog-headless`);
  }

  #urlOf(name: string): string {
    return `${this.#credentials.ca === undefined ? 'http' : 'https'}://${name}.default.svc.cluster.local:4455`;
  }
}
