/** What install.sh asks of the cluster before and after it restarts a node. This runs on the node's machine. */
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { findPrimary } from '../../client/admin/find-primary.ts';
import type { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import type { StatusDocument } from '../../client/admin/status-document.ts';
import { printable } from '../../env/observe/printable.ts';
import { sleep } from '../../env/time/clock.ts';
import type { AccessToken } from '../../protocol/access-token.ts';
import { loadConfig } from '../../server/config/load.ts';
import { urlOf } from '../../server/config/schema.ts';
import { readTls } from '../../server/config/tls-files.ts';
import { readTokens } from '../../server/config/token-file.ts';
import { configInput } from '../arguments/config-flags.ts';
import type { CommandContext } from '../command-context.ts';
import { reasonToWithholdToken } from '../connection/withheld-token.ts';
import { obstacleToRestart, successorsOf } from './restart-readiness.ts';
import { tokenClient } from './token-client.ts';

const POLL_INTERVAL_MS = 250;
const SWITCHOVER = { force: false, acceptLoss: null, isDryRun: false, expectKind: 'switchover' } as const;

export class NodeRestart {
  readonly #context: CommandContext;
  readonly #url: string;
  readonly #tokens: readonly AccessToken[];

  private constructor(context: CommandContext, url: string, tokens: readonly AccessToken[]) {
    this.#context = { ...context, accessToken: () => tokens[0]?.secret };
    this.#url = url;
    this.#tokens = tokens;
  }

  /** Takes the address, the admin tokens and the certificates from the node's configuration file. */
  static async open(context: CommandContext, file: string): Promise<NodeRestart> {
    const { disk } = context.environment;
    const { values } = await loadConfig(disk, configInput({ config: file }, {}));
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

  /** Resolves when the cluster is ready, and the node is not its primary unless it is alone. */
  async prepare(waitS: number): Promise<void> {
    const own = await this.untilReady(waitS);
    const [successor] = successorsOf(own);
    if (own.role !== 'primary' || successor === undefined) return;
    this.#context.terminal.note(printable(`${own.name} hands over to ${successor.name}.`));
    for await (const event of this.#clientAt(successor.url).promote(SWITCHOVER)) {
      if (event.type === 'refused') {
        throw new ShiplogError(
          'no-primary',
          printable(`${successor.name} did not take over: ${event.message}`),
        );
      }
    }
    await this.untilReady(waitS);
  }

  /**
   * Resolves with the node's status once the cluster is ready.
   * @throws ShiplogError `timeout`.
   */
  async untilReady(waitS: number): Promise<StatusDocument> {
    const { clock } = this.#context.environment;
    const deadlineMs = clock.monotonicMs() + waitS * 1_000;
    let lastObstacle: string | undefined;
    for (;;) {
      const found = await this.#statusOrObstacle().catch(messageOf);
      if (typeof found !== 'string') return found;
      const obstacle = printable(found);
      if (clock.monotonicMs() >= deadlineMs) {
        throw new ShiplogError('timeout', `the cluster is not ready after ${waitS} s: ${obstacle}`);
      }
      if (obstacle !== lastObstacle) this.#context.terminal.note(`Waiting for the cluster: ${obstacle}`);
      lastObstacle = obstacle;
      await sleep(clock, POLL_INTERVAL_MS);
    }
  }

  async #statusOrObstacle(): Promise<StatusDocument | string> {
    const { start, answers } = await findPrimary(this.#clientAt(this.#url), (url) =>
      reasonToWithholdToken(this.#context, [this.#url], url) === undefined ? this.#clientAt(url) : undefined,
    );
    return obstacleToRestart(start, answers) ?? start;
  }

  #clientAt(url: string): ShiplogClient {
    return tokenClient(this.#context.environment, url, this.#tokens);
  }
}
