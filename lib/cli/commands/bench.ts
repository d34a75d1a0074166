/**
 * `shiplog bench` puts a load on a node and reports throughput and latency. It touches only keys with the
 * prefix `bench:`.
 */
import { type Command, InvalidArgumentError } from 'commander';
import { commandLine } from '../../env/observe/command-line.ts';
import type { AckLevel } from '../../protocol/ack-level.ts';
import { ShiplogError, messageOf } from '../../base/errors.ts';
import { LIMITS } from '../../base/limits.ts';
import { HttpProtocol } from '../../tools/load-generator/http-protocol.ts';
import { type LagFigures, LagProbe, markerKey } from '../../tools/load-generator/lag-probe.ts';
import type { LoadFigures } from '../../tools/load-generator/load-figures.ts';
import { LoadGenerator, type LoadPlan } from '../../tools/load-generator/load-generator.ts';
import { KEY_COUNT_MAX, KEY_PREFIX, keyAt } from '../../tools/load-generator/protocol.ts';
import { type Workload, eachKeyOnce, mixedWorkload } from '../../tools/load-generator/workload.ts';
import type { RawConnect } from '../../env/network/raw-connection.ts';
import { realRawConnect } from '../../env/network/real-raw-connection.ts';
import { TransportError } from '../../env/network/transport.ts';
import {
  type BenchDocument,
  LAG_HEADING,
  LATENCY_HEADING,
  lagRow,
  latencyRows,
  remarksOnBench,
  wholeNumber,
} from '../bench/bench-report.ts';
import type { CommandContext } from '../command-context.ts';
import {
  ACK_OPTION,
  DEFAULT_URL,
  JSON_OPTION,
  integerIn,
  parseNode,
  urlsAfter,
  urlsIn,
  withAccessOptions,
} from '../arguments/common-options.ts';
import { resolveNode } from '../connection/named-nodes.ts';
import { clientOf } from '../connection/node-client.ts';
import { LoadBar } from '../bench/load-bar.ts';

interface BenchOptions {
  readonly connections: number;
  readonly requests?: number;
  readonly seconds?: number;
  readonly rate?: number;
  readonly reads: number;
  readonly keys: number;
  readonly valueSize: number;
  readonly pipeline: number;
  readonly ack?: AckLevel;
  readonly replica: readonly string[];
  readonly fill: boolean;
  readonly clean?: boolean;
  readonly json?: boolean;
}

const SECONDS_DEFAULT = 10;
/**
 * The maximum number of connections used to write the keys before the benchmark, and to delete them
 * afterwards. Neither phase is measured.
 */
const SIDE_CONNECTIONS_MAX = 64;

export function addBenchCommand(program: Command, context: CommandContext): void {
  withAccessOptions(program.command('bench'))
    .summary("measure a node's throughput and latency")
    .description(
      'Sends requests to a node, and measures throughput and latency. The command writes keys that ' +
        `begin with ${KEY_PREFIX} and changes no other keys.`,
    )
    .argument('[url]', `URL or name of the node (default: ${DEFAULT_URL}, never SHIPLOG_URL)`, parseNode)
    .option('--connections <count>', 'number of connections to open', integerIn(1, LIMITS.connectionsMax), 50)
    .option(
      '--requests <count>',
      'stop after this many requests; use 0 with --clean to only delete the keys',
      integerIn(0, 1e12),
    )
    .option(
      '--seconds <seconds>',
      `stop after this many seconds (default: ${SECONDS_DEFAULT}, unless --requests is set)`,
      secondsIn(0.1, 86_400),
    )
    .option(
      '--rate <per second>',
      'requests per second over all connections (default: as fast as the node responds)',
      integerIn(1, 10_000_000),
    )
    .option(
      '--reads <percent>',
      'percentage of requests that are reads; the rest are writes',
      integerIn(0, 100),
      50,
    )
    .option(
      '--keys <count>',
      'number of different keys; each request picks one at random',
      integerIn(1, KEY_COUNT_MAX),
      10_000,
    )
    .option('--value-size <bytes>', 'size of each value in bytes', integerIn(0, LIMITS.valueBytesMax), 32)
    .option('--pipeline <count>', 'number of requests in flight on each connection', integerIn(1, 1_000), 1)
    .option(...ACK_OPTION)
    .option(
      '--replica <url>',
      'also measure the lag of this replica; may be repeated',
      (url: string, before: readonly string[]) => {
        // The URL stays as it was typed, because its default scheme depends on the node's URL.
        parseNode(url);
        return [...before, url];
      },
      [],
    )
    .option('--no-fill', 'skip writing every key once before a run that includes reads')
    .option('--clean', "delete the benchmark's keys after the run")
    .option(...JSON_OPTION)
    .addHelpText(
      'after',
      `
Examples:
  $ shiplog bench
  $ shiplog bench http://127.0.0.1:4455 --connections 64 --reads 0 --seconds 30
  $ shiplog bench http://127.0.0.1:4455 --rate 2000 --replica http://127.0.0.1:4466 --clean
  $ shiplog bench http://127.0.0.1:4455 --requests 0 --clean
  $ shiplog bench https://10.0.0.1:4455 --token-file tokens --ca-file ca.pem

Without --rate, each connection waits for a response before it sends its next request. A slow response then
lowers the load, so the percentiles look better than they are. With --rate, latency is measured from the
time at which a request was scheduled to be sent.
Ctrl-C stops the run and prints the results so far.

Exit code 1: some requests failed.
Exit code 4: the node was unreachable, or stopped responding.`,
    )
    .action(async (url: string | undefined, options: BenchOptions) => {
      const target = targetOf(context, url);
      const named = options.replica.flatMap((each) => urlsAfter([target], each));
      const replica = await Promise.all(named.map((node) => resolveNode(context, node)));
      return new BenchRun(context, target, { ...options, replica }).run();
    });
}

/**
 * Returns the URL of the node to benchmark: `url` if given, else the local default.
 * @throws ShiplogError `bad-config` if `url` is missing and SHIPLOG_URL is set. That variable may point to a
 * production node, which nobody should benchmark by accident.
 */
function targetOf({ variables }: CommandContext, url: string | undefined): string {
  if (url !== undefined) return url;
  const named = variables['SHIPLOG_URL'] ?? '';
  if (named !== '') {
    throw new ShiplogError(
      'bad-config',
      'SHIPLOG_URL is set, but a load is only put on a node that the command line names: ' +
        commandLine(['shiplog', 'bench', urlsIn(named).length === 1 ? named : 'URL'], {}),
    );
  }
  return DEFAULT_URL;
}

class BenchRun {
  readonly #context: CommandContext;
  readonly #url: string;
  readonly #options: BenchOptions;
  readonly #connect: RawConnect;
  readonly #stop = new AbortController();
  #stoppedBy: string | null = null;

  constructor(context: CommandContext, url: string, options: BenchOptions) {
    this.#context = context;
    this.#url = url;
    this.#options = options;
    this.#connect = realRawConnect(context.environment.clock, context.tls);
  }

  async run(): Promise<void> {
    await this.#checkNodes();
    const { stop, stopNow } = this.#context.takeSignals();
    void stop.then((signal) => {
      this.#stoppedBy = signal;
      this.#stop.abort();
    });
    void stopNow.then(() => this.#context.exitNow('failed'));

    const { requests, fill, reads, clean } = this.#options;
    const isLoaded = requests !== 0;
    if (isLoaded && fill && reads > 0) await this.#fill();
    const cpuBefore = process.cpuUsage();
    const [load, lag] = isLoaded && !this.#stop.signal.aborted ? await this.#load() : [null, []];
    const cpu = process.cpuUsage(cpuBefore);
    const cleaned = clean === true ? await this.#clean() : null;
    this.#report(
      { ...this.#described(), load, lag, wrote: this.#wrote(isLoaded), cleaned, stoppedBy: this.#stoppedBy },
      (cpu.user + cpu.system) / 1_000 / (load?.elapsedMs ?? Infinity),
    );
  }

  /**
   * Checks that the node and the replicas answer. This check runs before the benchmark writes anything.
   * @throws TransportError or ShiplogError if a status request fails.
   */
  async #checkNodes(): Promise<void> {
    const status = await clientOf(this.#context, this.#url).status();
    if (this.#options.json !== true) this.#context.terminal.note(`${this.#url}: ${status.role}`);
    for (const url of this.#options.replica) await clientOf(this.#context, url).status();
  }

  async #fill(): Promise<void> {
    const { failed, errors, gaveUp } = await this.#runUnmeasured(
      'writing keys',
      eachKeyOnce('set'),
      this.#stop.signal,
    );
    if (gaveUp !== null) {
      throw new TransportError(gaveUp, { mayHaveArrived: true, involvesTls: this.#url.startsWith('https:') });
    }
    if (failed > 0) {
      throw new ShiplogError(
        'bad-request',
        `${wholeNumber(failed)} keys could not be written first: ${Object.keys(errors).join(', ')}`,
      );
    }
  }

  async #load(): Promise<[LoadFigures, readonly LagFigures[]]> {
    const { clock, random } = this.#context.environment;
    const { connections, pipeline, requests, rate, reads, keys, replica } = this.#options;
    const seconds = this.#options.seconds ?? (requests === undefined ? SECONDS_DEFAULT : undefined);
    const plan: LoadPlan = {
      connections,
      pipeline,
      ...(requests !== undefined && { requestsMax: requests }),
      ...(seconds !== undefined && { durationMs: seconds * 1_000 }),
      ...(rate !== undefined && { requestsPerS: rate }),
    };
    const loadEnded = new AbortController();
    const probes = replica.map((replicaUrl, index) =>
      new LagProbe({
        clock,
        connect: this.#connect,
        url: this.#url,
        replicaUrl,
        index,
        accessToken: this.#context.accessToken(),
      }).run(loadEnded.signal),
    );
    try {
      const load = await this.#generate('load', plan, mixedWorkload(random, reads, keys), this.#stop.signal);
      loadEnded.abort();
      return [load, await Promise.all(probes)];
    } finally {
      loadEnded.abort();
    }
  }

  async #clean(): Promise<NonNullable<BenchDocument['cleaned']>> {
    // This cleanup runs even if Ctrl-C stopped the benchmark. Only a second Ctrl-C interrupts it.
    const { keys, replica } = this.#options;
    let deleted = 0;
    let absent = 0;
    try {
      const { answered, missing } = await this.#runUnmeasured('deleting keys', eachKeyOnce('del'));
      deleted = answered - missing;
      absent = missing;
      const client = clientOf(this.#context, this.#url);
      for (const index of replica.keys()) {
        if ((await client.del(markerKey(index))) === undefined) absent += 1;
        else deleted += 1;
      }
    } catch (error) {
      // Print the error and go on, so that the measured figures are still reported.
      this.#context.terminal.fail(messageOf(error));
    }
    return { deleted, absent, failed: keys + replica.length - deleted - absent };
  }

  #runUnmeasured(label: string, workload: Workload, signal?: AbortSignal): Promise<LoadFigures> {
    const { connections, keys } = this.#options;
    return this.#generate(
      label,
      { connections: Math.min(connections, SIDE_CONNECTIONS_MAX, keys), pipeline: 1, requestsMax: keys },
      workload,
      signal,
    );
  }

  async #generate(
    label: string,
    plan: LoadPlan,
    workload: Workload,
    signal?: AbortSignal,
  ): Promise<LoadFigures> {
    const { valueSize, ack } = this.#options;
    const protocol = new HttpProtocol({
      url: this.#url,
      valueBytes: valueSize,
      accessToken: this.#context.accessToken(),
      ...(ack !== undefined && { ack }),
    });
    const generator = new LoadGenerator({
      clock: this.#context.environment.clock,
      connect: this.#connect,
      url: this.#url,
      protocol,
      workload,
      plan,
    });
    const bar = new LoadBar(label, this.#context.stderr);
    bar.start(() => generator.progress);
    try {
      return await generator.run(signal);
    } finally {
      bar.stop();
    }
  }

  #described(): Pick<
    BenchDocument,
    'url' | 'connections' | 'pipeline' | 'valueBytes' | 'keys' | 'readPercent' | 'rate'
  > {
    const { connections, pipeline, valueSize, keys, reads, rate } = this.#options;
    return {
      url: this.#url,
      connections,
      pipeline,
      valueBytes: valueSize,
      keys,
      readPercent: reads,
      rate: rate ?? null,
    };
  }

  #wrote(isLoaded: boolean): BenchDocument['wrote'] {
    const { reads, fill, keys, replica } = this.#options;
    if (!isLoaded || (reads === 100 && !fill && replica.length === 0)) return null;
    const hasKeys = reads < 100 || fill;
    return {
      firstKey: hasKeys ? keyAt(0) : null,
      lastKey: hasKeys ? keyAt(keys - 1) : null,
      markers: replica.map((_, index) => markerKey(index)),
    };
  }

  #report(document: BenchDocument, cpuShare: number): void {
    const { terminal } = this.#context;
    if (this.#options.json === true) terminal.json(document);
    else {
      if (document.load !== null) {
        terminal.table(LATENCY_HEADING, latencyRows(document.load), ['p90', 'p99.9']);
      }
      if (document.lag.length > 0) terminal.table(LAG_HEADING, document.lag.map(lagRow), ['p90', 'p99.9']);
    }
    for (const { kind, text } of remarksOnBench(document, cpuShare)) {
      if (kind === 'warning') terminal.warn(text);
      else if (this.#options.json !== true) terminal.note(text);
    }
    const failed =
      (document.load?.failed ?? 0) + (document.load?.unsent ?? 0) + (document.cleaned?.failed ?? 0);
    if (document.load !== null && document.load.gaveUp !== null) this.#context.exitWith('unreachable');
    else if (failed > 0 || document.lag.some(({ error }) => error !== null)) this.#context.exitWith('failed');
  }
}

function secondsIn(from: number, through: number): (text: string) => number {
  return (text) => {
    const value = Number(text);
    if (/^\d+(\.\d+)?$/.test(text) && value >= from && value <= through) return value;
    throw new InvalidArgumentError(`Expected seconds, ${from} to ${through}.`);
  };
}
