/** Runs a container's probe with the period, timeout and thresholds that it declares. */
import { get as httpGet } from 'node:http';
import { get as httpsGet } from 'node:https';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Container, type Probe, unsupported } from './api-objects.ts';

export interface ProbeTarget {
  readonly address: string;
  readonly container: Container;
  /** Ends the probing. */
  readonly signal: AbortSignal;
}

/** Yields true whenever the probe is at its success threshold, and false at its failure threshold. */
export async function* verdictsOf(probe: Probe, target: ProbeTarget): AsyncGenerator<boolean> {
  const url = urlOf(probe, target);
  let successCount = 0;
  let failureCount = 0;
  let delaySeconds = probe.initialDelaySeconds ?? 0;
  while (await sleep(delaySeconds * 1_000, true, { signal: target.signal }).catch(() => false)) {
    const isSuccess = await succeeds(url, probe.timeoutSeconds);
    if (target.signal.aborted) return;
    successCount = isSuccess ? successCount + 1 : 0;
    failureCount = isSuccess ? 0 : failureCount + 1;
    if (successCount >= probe.successThreshold || failureCount >= probe.failureThreshold) yield isSuccess;
    delaySeconds = probe.periodSeconds;
  }
}

function urlOf(probe: Probe, { address, container }: ProbeTarget): URL {
  const { scheme, port, path } = probe.httpGet ?? unsupported('probes other than httpGet');
  const number =
    typeof port === 'number' ? port : container.ports?.find(({ name }) => name === port)?.containerPort;
  if (number === undefined) throw new Error(`a probe names the port ${port}, which the container lacks`);
  return new URL(`${scheme}://${address}:${number}${path}`);
}

/** Like a kubelet, this sends no token, opens a new connection each time, and accepts any certificate. */
function succeeds(url: URL, timeoutSeconds: number): Promise<boolean> {
  const get = url.protocol === 'https:' ? httpsGet : httpGet;
  const signal = AbortSignal.timeout(timeoutSeconds * 1_000);
  return new Promise((resolve) => {
    get(url, { agent: false, rejectUnauthorized: false, signal }, (response) => {
      response.resume();
      resolve(response.statusCode! < 400);
    }).on('error', () => resolve(false));
  });
}
