/** GET and SET on one core, beside the peer. */
import { type Load, VALUE_BYTES, measureLoads } from '../deployed/measure.ts';
import type { Pair } from '../deployed/pairs.ts';
import { samplesTable } from '../deployed/render.ts';
import { whole } from '../markdown.ts';
import { STORES, storeLabel } from '../peer.ts';
import type { Rig } from './rig.ts';
import type { Row, RowReport } from './row.ts';

export const singleNode: Row = { name: 'single-node', heading: 'A single node', run };

async function run(rig: Rig): Promise<RowReport> {
  const { connections } = rig.options;
  const servers: Pair[] = [];
  for (const store of STORES) {
    const { process, url } = await rig.serveStore(store);
    const protocol = store === 'peer' ? 'resp' : 'http';
    servers.push({
      label: storeLabel(store),
      pids: [process.pid],
      appliesLater: store === 'shiplog',
      target: { url, protocol },
    });
  }
  const loads: Load[] = [
    { name: 'GET', what: 'get', connections },
    { name: 'SET', what: 'set', connections },
  ];
  const { keys, samples } = await measureLoads(rig, servers, loads);
  const method = `Each store runs as one server, without a replica. ${connections} connections read or write ${whole(keys)} keys, with values of ${VALUE_BYTES} bytes.`;
  return { lines: [method, '', ...samplesTable(samples, storeLabel('peer'))] };
}
