import { randomBytes, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http, { type IncomingMessage } from 'node:http';
import https from 'node:https';
import { text } from 'node:stream/consumers';
import { expect } from 'chai';
import { type ConnectOptions, connect } from '../../../../lib/client/index.ts';
import type { NodeStatus } from '../../../../lib/protocol/status-document.ts';
import { waitUntil } from './wait-until.ts';
import { Writer } from './writer.ts';

/** A replica that has just started is slow under emulation, and may fall out of step once more. */
const READY_FOR_MS = 4_000;
const TIMEOUT_MS = 60_000;
const BALLAST_VALUE_BYTES = 100_000;

export interface Access {
  readonly urls: readonly string[];
  readonly tokenFile: string;
  readonly ca?: string;
}

export interface Roles<Node> {
  readonly primary: Node;
  readonly replica: Node;
}

/** Two nodes as an application sees them. It remembers each write that they have acknowledged. */
export class Pair<Node> {
  readonly #nodes: readonly Node[];
  readonly #access: Access;
  readonly #acknowledged: string[] = [];

  /** @param nodes stand for the URLs, in their order. */
  constructor(nodes: readonly Node[], access: Access) {
    this.#nodes = nodes;
    this.#access = access;
  }

  /**
   * Runs `action` on the ready pair while an application writes. No write may fail, the pair has to become
   * ready again, and each node must then have all writes, also those of earlier calls.
   */
  async underWrites(action: (roles: Roles<Node>, writer: Writer) => Promise<void>): Promise<void> {
    await this.untilReady();
    await using writer = this.#startWriter();
    await writer.untilMoreWrites();
    await action(await this.untilReady(), writer);
    await this.untilReady();
    await writer.untilMoreWrites();
    await this.expectAllWrites();
    console.log(`      ${writer.summary}`);
  }

  /** Waits until both nodes say that automatic failover is ready. */
  async untilReady(): Promise<Roles<Node>> {
    let roles: readonly string[] = [];
    let lastObstacleMs = performance.now();
    await waitUntil(async () => {
      try {
        const statuses = await Promise.all(this.#nodes.map((node) => this.statusOf(node)));
        for (const { failover } of statuses) {
          expect(failover?.isPossible, JSON.stringify(failover)).to.be.true;
        }
        roles = statuses.map(({ role }) => role);
        expect(roles).to.have.members(['primary', 'replica']);
      } catch (obstacle) {
        lastObstacleMs = performance.now();
        throw obstacle;
      }
      return performance.now() - lastObstacleMs > READY_FOR_MS;
    });
    return {
      primary: this.#nodes[roles.indexOf('primary')]!,
      replica: this.#nodes[roles.indexOf('replica')]!,
    };
  }

  async statusOf(node: Node, token = readFileSync(this.#access.tokenFile, 'utf8')): Promise<NodeStatus> {
    const { urls, ca } = this.#access;
    const request = (ca === undefined ? http : https).get(`${urls[this.#nodes.indexOf(node)]}/status`, {
      ca,
      headers: { authorization: `Bearer ${token.trim()}` },
      signal: AbortSignal.timeout(TIMEOUT_MS),
    });
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    const body = await text(response);
    if (response.statusCode !== 200) throw new Error(`${response.statusCode} ${body}`);
    return JSON.parse(body) as NodeStatus;
  }

  /** Adds about `bytes` to the log, by overwriting one key. */
  async writeBallast(bytes: number): Promise<void> {
    const { urls, ...credentials } = this.#access;
    const client = connect(urls, { ...credentials, timeout: `${TIMEOUT_MS}ms` });
    for (let written = 0; written < bytes; written += BALLAST_VALUE_BYTES) {
      await client.set('ballast', randomBytes(BALLAST_VALUE_BYTES / 2).toString('hex'));
    }
  }

  async expectAllWrites(): Promise<void> {
    for (const url of this.#access.urls) await this.#expectAllWritesAt(url, { fresh: true });
  }

  /** The node at `url` has to have every write, and must not have become a member. */
  async expectReadReplica(url: string): Promise<void> {
    await this.#expectAllWritesAt(url, { read: 'current' });
    for (const node of this.#nodes) expect((await this.statusOf(node)).members).to.have.length(2);
  }

  async #expectAllWritesAt(url: string, freshness: ConnectOptions): Promise<void> {
    const { urls: _, ...credentials } = this.#access;
    const expected = [...this.#acknowledged];
    expect(expected).not.to.be.empty;
    const node = connect(url, { ...credentials, timeout: `${TIMEOUT_MS}ms`, ...freshness });
    const values = await Promise.all(expected.map((key) => node.get(key)));
    const lost = expected.filter((key, index) => values[index] !== key);
    expect(lost, `the writes that ${url} lacks`).to.be.empty;
  }

  #startWriter(): Writer {
    const { urls, ...credentials } = this.#access;
    const client = connect(urls, { ...credentials, timeout: `${TIMEOUT_MS}ms` });
    return new Writer(async () => {
      const key = randomUUID();
      await client.set(key, key);
      this.#acknowledged.push(key);
    });
  }
}
