/** What install.sh asks of the cluster before and after it restarts a node. This runs on the node's machine. */
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { type FoundPrimary, findPrimary } from '../../client/admin/find-primary.ts';
import type { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import type { TlsCredentials } from '../../env/network/tls-credentials.ts';
import { printable } from '../../env/observe/printable.ts';
import { sleep } from '../../env/time/clock.ts';
import type { AccessToken } from '../../protocol/access-token.ts';
import { loadConfig } from '../../config/load.ts';
import { urlOf } from '../../config/schema.ts';
import { readTls } from '../../config/tls-files.ts';
import { readTokens } from '../../config/token-file.ts';
import type { InstallerContext } from './installer-context.ts';
import { reasonToWithholdToken } from '../withheld-token.ts';
import { RestartLock } from './restart-lock.ts';
import { obstacleToRestart, planHandover, successorsOf } from './restart-readiness.ts';
import { tokenClient } from './token-client.ts';

const POLL_INTERVAL_MS = 250;
/** Waiting for other machines' restarts extends a wait by at most this much. */
const QUEUE_MS_MAX = 3_600_000;
/** A successor refuses to take over if the primary answers it late, as it may on a busy machine. */
const HANDOVER_ATTEMPTS = 3;
const SWITCHOVER = { force: false, acceptLoss: null, isDryRun: false, expectKind: 'switchover' } as const;

interface RestartContext extends InstallerContext {
  /** Returns the operator's credentials. */
  readonly tls: () => TlsCredentials;
  /** Sets the credentials for new connections of `environment.transport`. */
  readonly useTls: (credentials: TlsCredentials) => void;
}

interface Obstacle {
  readonly reason: string;
  readonly isQueued?: boolean;
}

export class NodeRestart {
  readonly #context: InstallerContext;
  readonly #url: string;
  readonly #tokens: readonly AccessToken[];

  private constructor(context: InstallerContext, url: string, tokens: readonly AccessToken[]) {
    this.#context = context;
    this.#url = url;
    this.#tokens = tokens;
  }

  /** Takes the address, the admin tokens and the certificates from the node's configuration file. */
  static async open(context: RestartContext, file: string): Promise<NodeRestart> {
    const { disk } = context.environment;
    const { values } = await loadConfig(disk, { file: file || undefined, environment: {}, flags: {} });
    const tokens = values.tokenFile === undefined ? [] : await readTokens(disk, values.tokenFile);
    const tls = await readTls(disk, values);
    // If the nodes ask for client certificates, only the operator's own allows a switchover.
    context.useTls({ ...tls, identity: context.tls().identity ?? tls.identity });
    return new NodeRestart(
      context,
      values.advertise ?? urlOf(values),
      tokens.filter(({ scope }) => scope === 'admin'),
    );
  }

  /**
   * Resolves when the node may stop: it holds the restart lock, the cluster is ready, and a primary has handed over.
   * @throws ShiplogError `timeout` or `no-primary`.
   */
  async prepare(waitS: number): Promise<void> {
    try {
      await this.#handOver(waitS);
      // This renews the lock for the restart.
      await this.#untilLocked(waitS);
    } catch (error) {
      await this.#unlock();
      throw error;
    }
  }

  /**
   * Waits until the cluster is ready again, and lets the next machine go on.
   * @throws ShiplogError `timeout`.
   */
  async finish(waitS: number): Promise<void> {
    await this.#untilReady(waitS);
    await this.#unlock();
  }

  async #handOver(waitS: number): Promise<void> {
    for (let attempt = 1; ; attempt += 1) {
      await this.#untilLocked(waitS);
      // The roles may have changed just before the lock was free.
      const refusal = await this.#askSuccessor(await this.#untilReady(waitS));
      if (refusal === undefined) return;
      if (attempt === HANDOVER_ATTEMPTS) throw new ShiplogError('no-primary', refusal);
      this.#context.terminal.note(`Trying again, because ${refusal}`);
    }
  }

  /** If this node is the primary, asks its successor to take over. Returns the refusal, if there is one. */
  async #askSuccessor({ start: own, answers }: FoundPrimary): Promise<string | undefined> {
    const successor = planHandover(own, answers);
    if (successor === undefined) return undefined;
    this.#context.terminal.note(printable(`${own.name} hands over to ${successor.name}.`));
    for await (const event of this.#clientAt(successor.url).promote(SWITCHOVER)) {
      if (event.type === 'refused') return printable(`${successor.name} did not take over: ${event.message}`);
    }
    return undefined;
  }

  #untilLocked(waitS: number): Promise<FoundPrimary> {
    return this.#poll(waitS, async (cluster) => {
      const lock = lockOf(cluster);
      const holder = await lock?.otherHolder();
      if (holder !== undefined) return { reason: `${holder} has its turn to restart`, isQueued: true };
      const obstacle = obstacleIn(cluster);
      if (obstacle === undefined) await lock?.acquire();
      return obstacle;
    });
  }

  #untilReady(waitS: number): Promise<FoundPrimary> {
    return this.#poll(waitS, async (cluster) => obstacleIn(cluster));
  }

  async #unlock(): Promise<void> {
    try {
      await lockOf(await this.#survey())?.release();
    } catch (error) {
      this.#context.terminal.note(
        printable(`If this node holds the restart lock, that will expire by itself: ${messageOf(error)}`),
      );
    }
  }

  /** Resolves with the first survey in which `check` finds no obstacle. An error counts as an obstacle. */
  async #poll(
    waitS: number,
    check: (cluster: FoundPrimary) => Promise<Obstacle | undefined>,
  ): Promise<FoundPrimary> {
    const { clock } = this.#context.environment;
    let sinceMs = clock.monotonicMs();
    const queueEndMs = sinceMs + QUEUE_MS_MAX;
    let lastReason: string | undefined;
    for (;;) {
      let obstacle: Obstacle | undefined;
      try {
        const cluster = await this.#survey();
        obstacle = await check(cluster);
        if (obstacle === undefined) return cluster;
      } catch (error) {
        obstacle = { reason: messageOf(error) };
      }
      const reason = printable(obstacle.reason);
      if (obstacle.isQueued === true) sinceMs = Math.min(clock.monotonicMs(), queueEndMs);
      if (clock.monotonicMs() >= sinceMs + waitS * 1_000) {
        throw new ShiplogError('timeout', `the cluster is not ready after ${waitS} s: ${reason}`);
      }
      if (reason !== lastReason) this.#context.terminal.note(`Waiting for the cluster: ${reason}`);
      lastReason = reason;
      await sleep(clock, POLL_INTERVAL_MS);
    }
  }

  #survey(): Promise<FoundPrimary> {
    const accessToken = (): string | undefined => this.#tokens[0]?.secret;
    return findPrimary(this.#clientAt(this.#url), (url) =>
      reasonToWithholdToken({ accessToken }, [this.#url], url) === undefined
        ? this.#clientAt(url)
        : undefined,
    );
  }

  #clientAt(url: string): ShiplogClient {
    return tokenClient(this.#context.environment, url, this.#tokens);
  }
}

function obstacleIn({ start, answers }: FoundPrimary): Obstacle | undefined {
  const reason = obstacleToRestart(start, answers);
  return reason === undefined ? undefined : { reason };
}

/** A node that is alone, such as a witness, needs no lock. */
function lockOf({ start, primary }: FoundPrimary): RestartLock | undefined {
  if (primary === undefined || successorsOf(primary.status).length === 0) return undefined;
  return new RestartLock(primary.client, `${start.name} (${start.nodeId})`);
}
