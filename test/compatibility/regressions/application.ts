/** Runs one workload in a Redis database of its own. Its connections end with the gateway. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'chai';
import { Wire } from '../../redis/wire.ts';
import { type Deployment, GATEWAY_TIMEOUT_MS } from './deployment.ts';
import type { Command, Step, Workload } from './workloads.ts';

export interface Result {
  readonly outcome: 'succeeds' | 'fails' | 'waits';
  /** An error keeps only its code, because its message has ports and sizes. */
  readonly replies: string;
}

/** A fault begins in this iteration, counted from 0. The gateway needs two pops to detect a polling worker. */
export const FAULT_ITERATION = 2;
/** A gateway reports a timeout slightly after the deadline. */
const GRACE_MS = 1_000;

export class Application {
  readonly #web: Wire;
  readonly #worker: Wire;
  readonly #control: Wire;
  #lastResult!: Promise<Result>;

  static async start(deployment: Deployment, workload: Workload): Promise<Application> {
    const application = new Application(deployment.port);
    const select = ['SELECT', deployment.newDatabase()];
    expectSuccess(await send(application.#control, [select, ...workload.setup]));
    expectSuccess(await send(application.#web, [select]));
    expectSuccess(await send(application.#worker, [select]));
    return application;
  }

  /**
   * Starts an application, and runs it until `step` is its next call, in `FAULT_ITERATION`. A fault
   * then meets connections with a history, by which the gateway may take them for a worker's.
   */
  static async runUpTo(deployment: Deployment, workload: Workload, step: Step): Promise<Application> {
    const application = await Application.start(deployment, workload);
    for (let iteration = 0; iteration <= FAULT_ITERATION; iteration += 1) {
      for (const each of workload.steps) {
        if (iteration === FAULT_ITERATION && each === step) break;
        expectSuccess(await application.call(each, iteration));
      }
    }
    return application;
  }

  private constructor(port: number) {
    this.#web = new Wire(port);
    this.#worker = new Wire(port);
    this.#control = new Wire(port);
  }

  /** Once a call waits, only `awaitResult` may follow. */
  call(step: Step, iteration: number): Promise<Result> {
    this.#lastResult = send(step.isWorker ? this.#worker : this.#web, step.commands(iteration));
    return this.awaitResult();
  }

  /** Returns the last call's result, or `waits` if the call outlasts the gateway's timeout from now on. */
  async awaitResult(): Promise<Result> {
    const answered = new AbortController();
    try {
      return await Promise.race([this.#lastResult, this.#outlastTimeout(answered.signal)]);
    } finally {
      answered.abort();
    }
  }

  /**
   * The gateway answers ECHO without a node. After the first ECHO it has read the call, and after the last
   * it has run the timers that were due. So a gateway that is slow to report a timeout does not seem to wait.
   */
  async #outlastTimeout(signal: AbortSignal): Promise<Result> {
    for (const pauseMs of [GRACE_MS, GATEWAY_TIMEOUT_MS, GRACE_MS]) {
      await sleep(pauseMs, undefined, { signal });
      await this.#control.call('ECHO', '');
    }
    return { outcome: 'waits', replies: '' };
  }
}

async function send(wire: Wire, commands: readonly Command[]): Promise<Result> {
  const replies = await wire.pipeline(commands.map((command) => command.map(String)));
  // No value of a workload begins with a hyphen, so this also finds the errors within the reply to EXEC.
  const lines = replies.join('').trimEnd().split('\r\n');
  return {
    outcome: lines.some((line) => line.startsWith('-')) ? 'fails' : 'succeeds',
    replies: lines.map((line) => line.replace(/^(-ERR [a-z-]+):.*/, '$1')).join(' '),
  };
}

function expectSuccess({ outcome, replies }: Result): void {
  expect(outcome, `a call to a healthy cluster, with the replies ${replies}`).to.equal('succeeds');
}
