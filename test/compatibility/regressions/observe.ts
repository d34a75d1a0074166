/** Runs all workloads on one release: healthy, at a full quota, and in an outage. */
import { Application, FAULT_ITERATION, type Result } from './application.ts';
import { type Cost, Deployment } from './deployment.ts';
import { ITERATIONS, type Step, WORKLOADS, type Workload } from './workloads.ts';

export interface Observation extends Result {
  /** Names the condition, the workload and the step, as in `outage / sessions / load`. */
  readonly subject: string;
  /** Only calls to a healthy cluster have a cost. Elsewhere, timers decide how often the gateway retries. */
  readonly cost?: Cost;
}

interface NextCall {
  readonly name: string;
  readonly application: Application;
  readonly step: Step;
}

/** Returns one observation for each call. */
export async function observe(program: string): Promise<readonly Observation[]> {
  await using resources = new AsyncDisposableStack();
  const deployment = await Deployment.start(program, resources);
  const healthy = [];
  for (const workload of WORKLOADS) healthy.push(...(await observeHealthy(deployment, workload)));
  return [...healthy, ...(await observeFullQuota(deployment)), ...(await observeOutage(deployment))];
}

/** Makes one call at a time, so that the gateway can't combine requests, and each cost belongs to one call. */
async function observeHealthy(deployment: Deployment, workload: Workload): Promise<Observation[]> {
  const application = await Application.start(deployment, workload);
  const observations = [];
  let before = await deployment.totalCost();
  for (let iteration = 0; iteration < ITERATIONS; iteration += 1) {
    for (const step of workload.steps) {
      const subject = `healthy / ${workload.name} / ${step.name}`;
      const result = await application.call(step, iteration);
      if (result.outcome !== 'succeeds') throw new Error(`${subject} ${result.outcome} ${result.replies}`);
      const after = await deployment.totalCost();
      const requests = after.requests - before.requests;
      const loggedBytes = after.loggedBytes - before.loggedBytes;
      observations.push({ subject, ...result, cost: { requests, loggedBytes } });
      before = after;
    }
  }
  return observations;
}

async function observeFullQuota(deployment: Deployment): Promise<Observation[]> {
  const calls = await prepareEachStep(deployment);
  return deployment.atFullQuota(async () => {
    const observations = [];
    for (const { name, application, step } of calls) {
      observations.push({
        subject: `full quota / ${name}`,
        ...(await application.call(step, FAULT_ITERATION)),
      });
    }
    return observations;
  });
}

async function observeOutage(deployment: Deployment): Promise<Observation[]> {
  const calls = await prepareEachStep(deployment);
  const during = await deployment.inOutage(() =>
    Promise.all(
      calls.map(async ({ name, application, step }) => ({
        subject: `outage / ${name}`,
        ...(await application.call(step, FAULT_ITERATION)),
      })),
    ),
  );
  const waiting = calls.filter((_, index) => during[index]!.outcome === 'waits');
  const after = await Promise.all(
    waiting.map(async ({ name, application }) => ({
      subject: `after the outage / ${name}`,
      ...(await application.awaitResult()),
    })),
  );
  return [...during, ...after];
}

/**
 * A fault can begin before any step. So each step gets its own application, where no earlier call has failed
 * or still blocks the connection.
 */
async function prepareEachStep(deployment: Deployment): Promise<NextCall[]> {
  const calls = [];
  for (const workload of WORKLOADS) {
    for (const step of workload.steps) {
      const application = await Application.runUpTo(deployment, workload, step);
      calls.push({ name: `${workload.name} / ${step.name}`, application, step });
    }
  }
  return calls;
}
