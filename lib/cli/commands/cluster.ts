/**
 * `shiplog cluster` (and so `npm start`) runs a primary and its replicas on this machine, one process each.
 */
import { type Command, InvalidArgumentError } from 'commander';
import { relative, resolve } from 'node:path';
import { ShiplogError, isShiplogError, messageOf } from '../../base/errors.ts';
import { COMMANDS } from '../../base/installation.ts';
import { LIMITS } from '../../base/limits.ts';
import { NO_FAILOVER, NO_WRITES_YET } from '../../protocol/failover-document.ts';
import { takesWrites } from '../../client/admin/find-primary.ts';
import { ShiplogClient } from '../../client/admin/shiplog-client.ts';
import type { StatusDocument } from '../../client/admin/status-document.ts';
import { VoteBook } from '../../cluster/votes/vote-book.ts';
import type { Environment } from '../../env/environment.ts';
import { TransportError } from '../../env/network/transport.ts';
import { printable } from '../../env/observe/printable.ts';
import { sleep } from '../../env/time/clock.ts';
import { Refusal, path } from '../../config/option-types.ts';
import { readCurrent, readIdentity } from '../../storage/directory/data-directory.ts';
import { integerIn } from '../arguments/common-options.ts';
import { evictOption } from '../arguments/evict-option.ts';
import type { CommandContext } from '../command-context.ts';
import { EXIT_CODES, exitCodeOf } from '../exit-codes.ts';
import { ClusterNode, type NodeExit } from '../local-cluster/cluster-node.ts';
import {
  ARCHIVE_MAX_BYTES,
  type FoundData,
  type PlannedNode,
  REPLICAS_MAX,
  type StartOrder,
  curlLines,
  orderStart,
  planCluster,
  replicaName,
  serveFlags,
  serveVariables,
} from '../local-cluster/cluster-plan.ts';
import { GATEWAY_DEFAULTS, GatewayServer } from '../../redis/server/gateway-server.ts';
import { remarksOn } from '../status/status-table.ts';

export interface ClusterCommandOptions {
  /** The executable and arguments that start this program, used to spawn the nodes. */
  readonly self: readonly [string, ...string[]];
  readonly defaultDataDirectory: string;
  readonly workingDirectory: string;
}

interface ClusterFlags {
  readonly replicas: number;
  readonly port: number;
  readonly dataDir?: string;
  readonly autoFailover?: boolean;
  readonly archive: boolean;
  readonly redis?: number | true;
  readonly evict?: readonly string[];
}

/**
 * How long a node may take to stop before it is killed. This is longer than the node's own shutdown timeout,
 * so that the node can first report what delayed it.
 */
const KILL_AFTER_MS = LIMITS.cleanStopMs + 2_000;
const PORT_CHECK_TIMEOUT_MS = 1_000;
const SLOW_START_NOTICE_MS = 3_000;
/**
 * At start-up, the command waits at most this long for one of the nodes to accept writes. That is enough for
 * the nodes to finish a promotion that the previous shutdown interrupted.
 */
const PRIMARY_TIMEOUT_MS = 3_000;
/**
 * At start-up, the command waits at most this long for the replicas to connect to the primary and catch up.
 * That is enough even on a busy machine.
 */
const STEP_TIMEOUT_MS = 10_000;
const PRIMARY_INTERVAL_MS = 100;
/** With automatic failover, a killed node starts again after this long. By then a replica has taken over. */
const RESTART_AFTER_MS = 5_000;

export function addClusterCommand(
  program: Command,
  context: CommandContext,
  options: ClusterCommandOptions,
): void {
  program
    .command('cluster')
    .summary('start a primary and its replicas on this machine')
    .description(
      'Runs a primary and its replicas on this machine until you press Ctrl-C. Each node is a ' +
        'separate process with its own data directory. Nodes keep their roles across restarts, so ' +
        'after a promotion the node named "primary" may be a replica.',
    )
    .option('--replicas <count>', `number of replicas, 0 to ${REPLICAS_MAX}`, integerIn(0, REPLICAS_MAX), 1)
    .option(
      '--port <port>',
      'port of the primary; each replica listens 11 ports above the previous node',
      integerIn(1, 65_535),
      4455,
    )
    .option(
      '--data-dir <directory>',
      `directory that holds the nodes' data directories (default: ${options.defaultDataDirectory})`,
      parseDirectory,
    )
    .option(
      '--auto-failover',
      'let a replica take over when the primary dies; a directory next to the data serves as the ' +
        'arbiter, which records which node is the primary (default, if there is a replica)',
    )
    .option('--no-auto-failover', `leave it to \`${COMMANDS.promote}\` to replace a dead primary`)
    .option(
      '--no-archive',
      'keep no archive, the continuous backup for undo and restore (default: keep up to ' +
        `${ARCHIVE_MAX_BYTES} in a directory next to the data)`,
    )
    .option(
      '--redis [port]',
      `also start a gateway for Redis clients on this port (default port: ${GATEWAY_DEFAULTS.port})`,
      integerIn(1, 65_535),
    )
    .addOption(evictOption())
    .addHelpText(
      'after',
      `
Examples:
  $ ${COMMANDS.startCluster}
  $ ${COMMANDS.startClusterWith} --replicas 3
  $ ${COMMANDS.startClusterWith} --no-auto-failover
  $ shiplog cluster --port 5000 --data-dir /tmp/try`,
    )
    .action(
      async ({
        replicas,
        port,
        dataDir,
        autoFailover = replicas > 0,
        archive,
        redis,
        evict,
      }: ClusterFlags) => {
        const dataDirectory =
          dataDir === undefined ? options.defaultDataDirectory : resolve(options.workingDirectory, dataDir);
        const plans = planCluster({
          replicas,
          port,
          dataDirectory,
          hasAutoFailover: autoFailover,
          hasArchive: archive,
          evict,
        });
        await new LocalCluster(context, options, plans).run(
          dataDirectory,
          redis === true ? GATEWAY_DEFAULTS.port : redis,
        );
      },
    );
}

/** Validates `--data-dir` by the same rules that a node applies. */
function parseDirectory(text: string): string {
  const directory = path('a directory')(text);
  if (directory instanceof Refusal) throw new InvalidArgumentError(`Expected ${directory.expected}.`);
  return directory;
}

class LocalCluster {
  readonly #context: CommandContext;
  readonly #environment: Environment;
  readonly #options: ClusterCommandOptions;
  readonly #plans: readonly [PlannedNode, ...PlannedNode[]];
  readonly #nodes: ClusterNode[] = [];
  readonly #failed = Promise.withResolvers<never>();
  #redis: GatewayServer | undefined;
  #phase: 'starting' | 'running' | 'stopping' = 'starting';

  constructor(
    context: CommandContext,
    options: ClusterCommandOptions,
    plans: readonly [PlannedNode, ...PlannedNode[]],
  ) {
    this.#context = context;
    this.#environment = context.environment;
    this.#options = options;
    this.#plans = plans;
    this.#failed.promise.catch(() => {});
  }

  /** Runs the cluster until it is stopped, and resolves when all node processes have exited. */
  async run(dataDirectory: string, redisPort: number | undefined): Promise<void> {
    const { terminal } = this.#context;
    await Promise.all(this.#plans.map((plan) => checkPort(this.#environment, plan)));
    const order = await findOrder(this.#environment, this.#plans, dataDirectory);
    await this.#environment.disk.makeDirectory(dataDirectory);

    const signals = this.#context.takeSignals();
    void signals.stopNow.then(() => {
      terminal.fail('ended at once; the logs keep all that was acknowledged');
      for (const node of this.#nodes) node.kill();
    });
    try {
      const statuses = await Promise.race([
        this.#start(order),
        signals.stop.then(() => undefined),
        this.#failed.promise,
      ]);
      if (statuses !== undefined) {
        if (redisPort !== undefined) await this.#startGateway(redisPort);
        this.#phase = 'running';
        this.#showBanner(statuses);
        await Promise.race([signals.stop, this.#failed.promise]);
      }
      terminal.note('stopping');
    } catch (error) {
      terminal.fail(messageOf(error));
      this.#context.exitWith(error instanceof NodeEndedError ? error.exitCode : exitCodeOf(error));
    }
    await this.#stop();
  }

  /**
   * Starts the nodes and resolves with their statuses. The primary starts first, so that its failure is not
   * buried under errors from the replicas.
   */
  async #start({ first, others }: StartOrder): Promise<readonly (StatusDocument | undefined)[]> {
    const slowStartNotice = this.#environment.clock.setTimer(SLOW_START_NOTICE_MS, () => {
      this.#context.terminal.note(`still starting; ${first.logFile} and the logs beside it say more`);
    });
    try {
      await this.#startNode(first);
      await Promise.all(others.map((plan) => this.#startNode(plan)));
      return await this.#statuses();
    } finally {
      slowStartNotice.cancel();
    }
  }

  async #startNode(plan: PlannedNode): Promise<void> {
    const { transport, clock } = this.#environment;
    const { terminal } = this.#context;
    if (this.#isStopping()) return;
    const node = await ClusterNode.start({
      plan,
      environment: this.#environment,
      client: new ShiplogClient({ transport, clock, url: plan.url, timeoutMs: PORT_CHECK_TIMEOUT_MS }),
      command: [...this.#options.self, 'serve', ...serveFlags(plan)],
      variables: serveVariables(this.#context.variables, this.#plans.length),
      onWarning: (line) => {
        // Hide a node's warnings while the cluster shuts down, because every node then warns that it has lost
        // its peers.
        if (this.#isStopping()) return;
        // Both are normal until the replicas have started. The banner names an obstacle that lasts.
        const isNormal = line.startsWith(NO_FAILOVER) || line.startsWith(NO_WRITES_YET);
        if (this.#phase === 'starting' && isNormal) return;
        terminal.note(`${terminal.colors.yellow(plan.name)}  ${printable(line)}`);
      },
    });
    this.#nodes.push(node);
    // If the cluster began to shut down while this node was being spawned, the shutdown missed this node.
    // Stop it now.
    if (this.#isStopping()) node.stop();
    void node.exited.then((exit) => this.#onExit(node, exit));
    if (!(await node.ready())) throw new NodeEndedError(plan, await node.exited);
  }

  async #startGateway(port: number): Promise<void> {
    const { prefix, timeoutMs, hasNearCache } = GATEWAY_DEFAULTS;
    const urls = this.#plans.map(({ url }) => url);
    this.#redis = await GatewayServer.start(this.#context, {
      settings: { urls },
      addresses: [{ localhostPort: port }],
      prefix,
      timeoutMs,
      hasNearCache,
    });
  }

  #isStopping(): boolean {
    return this.#phase === 'stopping';
  }

  /**
   * Handles the exit of a node's process. An exit during start-up ends the whole cluster. After start-up, the
   * other nodes keep running, so that users can try a failover.
   */
  #onExit(node: ClusterNode, exit: NodeExit): void {
    if (this.#phase === 'stopping') return;
    const error = new NodeEndedError(node.plan, exit);
    const wasKilledOrStopped = exit.signal !== null || exit.code === 0;
    if (this.#phase === 'running' && node.plan.arbiter !== undefined && wasKilledOrStopped) {
      this.#context.terminal.note(
        `${node.plan.name} has ended, and starts again in ${RESTART_AFTER_MS / 1_000} s`,
      );
      this.#environment.clock.setTimer(RESTART_AFTER_MS, () => void this.#restart(node.plan));
      return;
    }
    const isLast = this.#nodes.every((each) => each.hasExited);
    if (this.#phase === 'starting' || isLast) {
      this.#failed.reject(error);
      return;
    }
    this.#context.terminal.fail(error.message);
    this.#context.terminal.note(
      'the other nodes keep running; to restart this one, press Ctrl-C and start the cluster again',
    );
    this.#context.exitWith(error.exitCode);
  }

  async #restart(plan: PlannedNode): Promise<void> {
    try {
      await this.#startNode(plan);
      if (!this.#isStopping()) {
        this.#context.terminal.note(`${plan.name} runs again, as process ${this.#nodeOf(plan)?.pid}`);
      }
    } catch (error) {
      // `#onExit` reports a node that ends.
      if (!(error instanceof NodeEndedError)) this.#failed.reject(error);
    }
  }

  /** Returns the latest process of a node. */
  #nodeOf({ name }: PlannedNode): ClusterNode | undefined {
    return this.#nodes.findLast((node) => node.plan.name === name);
  }

  /**
   * Waits a limited time until there is a primary and its replicas have caught up. Returns the status of each
   * node, in the order of `#plans`.
   */
  async #statuses(): Promise<readonly (StatusDocument | undefined)[]> {
    const { clock } = this.#environment;
    const nodes = this.#plans.map((plan) => this.#nodeOf(plan));
    const beganMs = clock.monotonicMs();
    let proofMs = 0;
    for (;;) {
      const statuses = await Promise.all(nodes.map(async (node) => node?.status()));
      const hasPrimary = statuses.some((status) => status !== undefined && takesWrites(status));
      if (hasPrimary && !isFallingIntoStep(statuses) && !isPreparingFailover(statuses)) return statuses;
      // With an arbiter, a restarted primary first has to prove itself.
      if (statuses.some((status) => status?.state === 'proving')) proofMs = LIMITS.restartGraceMs;
      const timeoutMs = proofMs + (hasPrimary ? STEP_TIMEOUT_MS : PRIMARY_TIMEOUT_MS);
      if (clock.monotonicMs() - beganMs >= timeoutMs) return statuses;
      if (this.#isStopping() || this.#nodes.some((node) => node.hasExited)) return statuses;
      await sleep(clock, PRIMARY_INTERVAL_MS);
    }
  }

  #showBanner(statuses: readonly (StatusDocument | undefined)[]): void {
    const { terminal } = this.#context;
    terminal.note('');
    terminal.table(
      ['node', 'role', 'url', 'data'],
      this.#plans.map((plan, index) => [
        plan.name,
        roleOf(statuses[index]),
        plan.url,
        this.#shortPath(plan.dataDirectory),
      ]),
      ['role'],
    );
    const commands = [...curlLines(this.#plans), ...this.#failoverLines(statuses)];
    const lines = commands.map((line) => `  ${terminal.colors.cyan(line)}`);
    terminal.note(
      [
        '',
        'Try:',
        ...lines,
        '',
        `The console is at ${this.#plans[0].url} in a browser.`,
        ...(this.#redis === undefined ? [] : [`Redis clients connect to ${this.#redis.url}.`]),
        ...this.#archiveLines(),
        'Ctrl-C stops all nodes; their data stays.',
        '',
      ].join('\n'),
    );
    for (const remark of remarksOn(
      this.#plans.map(({ url }, index) => ({ url, status: statuses[index] ?? null })),
      true,
    )) {
      terminal.warn(remark);
    }
    terminal.success(
      `${this.#plans.length === 1 ? 'the node is' : `all ${this.#plans.length} nodes are`} ready`,
    );
  }

  /** Returns the command with which the user can try an automatic failover, if that is on. */
  #failoverLines(statuses: readonly (StatusDocument | undefined)[]): readonly string[] {
    const primary = this.#plans[statuses.findIndex((status) => status !== undefined && takesWrites(status))];
    if (primary?.arbiter === undefined) return [];
    return [`kill -9 ${this.#nodeOf(primary)?.pid}    # a replica takes over, and this node returns`];
  }

  #archiveLines(): readonly string[] {
    const { archiveDirectory } = this.#plans[0];
    if (archiveDirectory === undefined) return [];
    return [`The archive is in ${this.#shortPath(archiveDirectory)}; \`shiplog undo\` takes mistakes back.`];
  }

  #shortPath(path: string): string {
    const short = relative(this.#options.workingDirectory, path);
    return short.startsWith('..') ? path : short;
  }

  async #stop(): Promise<void> {
    const { clock, transport } = this.#environment;
    this.#phase = 'stopping';
    if (this.#redis !== undefined) await this.#redis.close();
    const kill = clock.setTimer(KILL_AFTER_MS, () => {
      for (const node of this.#nodes.filter((each) => !each.hasExited)) {
        this.#context.terminal.fail(
          `${node.plan.name} did not stop within ${KILL_AFTER_MS} ms and was killed`,
        );
        node.kill();
        this.#context.exitWith('failed');
      }
    });
    for (const node of this.#nodes) node.stop();
    // Yield to the event loop once. A node that is being spawned right now can then add itself to `#nodes`,
    // so that the next statement waits for its exit too.
    await sleep(clock, 0);
    await Promise.all(this.#nodes.map((node) => node.exited));
    kill.cancel();
    await transport.close();
  }
}

class NodeEndedError extends Error {
  readonly exitCode: number;

  constructor(plan: PlannedNode, { code, signal, lastError }: NodeExit) {
    const how = signal === null ? `exit code ${code}` : signal;
    super(
      `${plan.name} ended ` +
        `(${how})${lastError === undefined ? `; its log is ${plan.logFile}` : `: ${lastError}`}`,
    );
    this.name = 'NodeEndedError';
    this.exitCode = code === null || code === 0 ? EXIT_CODES.failed.code : code;
  }
}

/**
 * Checks that a node's port is free, before any process is started.
 * @throws ShiplogError `port-in-use`.
 */
async function checkPort({ transport, clock }: Environment, plan: PlannedNode): Promise<void> {
  const client = new ShiplogClient({ transport, clock, url: plan.url, timeoutMs: PORT_CHECK_TIMEOUT_MS });
  try {
    const status = await client.status();
    throw portInUse(plan, `by another Shiplog node (${status.name}, data in ${status.dataDirectory})`);
  } catch (error) {
    if (error instanceof TransportError && !error.mayHaveArrived) return;
    if (isShiplogError(error, 'port-in-use')) throw error;
    throw portInUse(plan, 'by another program');
  }
}

/**
 * Reads the data directories to decide which node starts first.
 * @throws ShiplogError `data-directory-invalid`, before any process is started.
 */
async function findOrder(
  environment: Environment,
  plans: readonly [PlannedNode, ...PlannedNode[]],
  dataDirectory: string,
): Promise<StartOrder> {
  const found = new Map<string, FoundData>();
  for (const plan of plans) found.set(plan.name, await findData(environment, plan.dataDirectory));
  if (![...found.values()].some(({ role }) => role === 'primary')) {
    await refuseAbsentPrimary(environment, plans.length - 1, dataDirectory);
  }
  return orderStart(plans, (plan) => found.get(plan.name)!);
}

async function findData({ disk }: Environment, directory: string): Promise<FoundData> {
  const current = await readCurrent(disk, directory);
  const identity = await readIdentity(disk, directory);
  const { numberMax: votedEpochMax } = await VoteBook.load(disk, directory, identity?.nodeId ?? '');
  if (current === undefined) return { role: 'none', votedEpochMax };
  if (identity?.role === 'replica') return { role: 'replica', votedEpochMax };
  // The directory holds either a primary's data or a restored snapshot. Return `primary` in both cases,
  // because a node that starts on a snapshot becomes the primary. But return `fenced` for a primary that has
  // been barred from taking writes.
  return { role: (identity?.fence ?? null) === null ? 'primary' : 'fenced', votedEpochMax };
}

/**
 * Throws if `--replicas` is so low that the command would not start the current primary. For example, an
 * earlier run promoted replica-3, and the user now gives `--replicas 2`.
 */
async function refuseAbsentPrimary(
  environment: Environment,
  replicas: number,
  dataDirectory: string,
): Promise<void> {
  for (let number = replicas + 1; number <= REPLICAS_MAX; number += 1) {
    const directory = `${dataDirectory}/${replicaName(number)}`;
    if ((await findData(environment, directory)).role !== 'primary') continue;
    throw new ShiplogError(
      'data-directory-invalid',
      `${directory} holds the primary's data, but this command would not start that node: ` +
        `add --replicas ${number}, or more`,
    );
  }
}

/**
 * Returns true if the replicas are probably still connecting to the primary: at least one replica is up and
 * working, but the primary reports no contact with any replica.
 */
function isFallingIntoStep(statuses: readonly (StatusDocument | undefined)[]): boolean {
  const answers = statuses.filter((status) => status !== undefined);
  const primary = answers.find(takesWrites);
  return (
    primary?.doubt === 'alone' && answers.some(({ role, fence }) => role === 'replica' && fence === null)
  );
}

/** Returns true if a node has an arbiter, but could not fail over yet. A pause does not end by waiting. */
function isPreparingFailover(statuses: readonly (StatusDocument | undefined)[]): boolean {
  return statuses.some((status) => status?.failover?.isPossible === false && !status.failover.isPaused);
}

/** Returns the node's current role. After a promotion, the node named `primary` may be a replica. */
function roleOf(status: StatusDocument | undefined): string {
  if (status === undefined) return '-';
  return status.fence === null ? status.role : status.state;
}

function portInUse({ port, name }: PlannedNode, by: string): ShiplogError {
  return new ShiplogError(
    'port-in-use',
    `port ${port}, meant for ${name}, is taken ${by}: stop that, or choose other ports with --port`,
  );
}
