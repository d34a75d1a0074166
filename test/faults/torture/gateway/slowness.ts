/**
 * Fits the campaign's load to the machine. A machine without idle time answers at a rate that is mostly noise, and
 * no gateway can recover on it. The factor is measured once, so the load never eases because a gateway is in trouble.
 */
import { availableParallelism } from 'node:os';

/** The full load suits two cores that run the probe in this time. */
const REFERENCE = { cores: 2, probeMs: 18 } as const;
const PROBE_COUNT = 5;
/** Beyond this, too few calls would be left for a rate. */
const SLOWNESS_MAX = 3;
const LOAD_EXPONENT = 1.5;

/** Returns how many times slower this machine is than the reference. It is 1 on a machine that is fast enough. */
export function measureSlowness(): number {
  const timesMs = Array.from({ length: PROBE_COUNT }, probe).sort((one, other) => one - other);
  const slowness =
    (timesMs[PROBE_COUNT >> 1]! / REFERENCE.probeMs) * (REFERENCE.cores / availableParallelism());
  return Math.min(Math.max(slowness, 1), SLOWNESS_MAX);
}

/**
 * Returns the factor by which the load has to shrink. It grows faster than the slowness, because some work does not
 * depend on the load. After a failover, for example, the new primary compiles its code and the old one rejoins.
 */
export function loadDivisorOf(slowness: number): number {
  return slowness ** LOAD_EXPONENT;
}

/** Returns the processor time of a fixed piece of work. */
function probe(): number {
  const start = process.threadCpuUsage();
  const text = JSON.stringify({ key: 'k', values: Array.from({ length: 100 }, (_, index) => index) });
  for (let count = 0; count < 10_000; count += 1) JSON.stringify(JSON.parse(text));
  const { user, system } = process.threadCpuUsage(start);
  return (user + system) / 1_000;
}
