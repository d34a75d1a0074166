/** Instruments that nobody reads. */
import { type Metrics, type NodeGauges, createInstruments } from '../../lib/env/observe/metrics.ts';

/** One per node: `gauges` are the node's own. */
export function noMetrics(): Metrics & { gauges: () => NodeGauges } {
  const ignored = { total: 0, increment: () => {}, observe: () => {} };
  const metrics = {
    ...createInstruments(
      () => ignored,
      () => ignored,
    ),
    callSeconds: () => ignored,
    redisDeclined: () => ignored,
    redisRegistrations: { add: () => {} },
    gauges: (): NodeGauges => {
      throw new Error('no node has named its gauges');
    },
    readGaugesFrom: (read: () => NodeGauges): void => {
      metrics.gauges = read;
    },
    text: () => Promise.resolve(''),
    contentType: 'text/plain',
  };
  return metrics;
}
