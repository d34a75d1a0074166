/** What open consoles cost an idle node. */
import { launchChromium } from '../../support/chromium.ts';
import { pause } from '../../support/cluster.ts';
import { cpuSeconds } from '../process-figures.ts';
import type { Rig } from './rig.ts';
import { type Row, type RowReport, atMost } from './row.ts';

/** Of `seconds`: Linux counts processor time in hundredths of a second. */
const SPAN_FACTOR = 5;

export const consoles: Row = { name: 'consoles', run: measureConsoles };

async function measureConsoles(rig: Rig): Promise<RowReport> {
  const { url, process } = await rig.serve({ dataDirectory: rig.newPath('consoles'), core: null });
  const spanS = SPAN_FACTOR * rig.options.seconds;
  await using browser = await launchChromium(['--renderer-process-limit=2']);
  const context = await browser.newContext({ viewport: { width: 360, height: 300 } });
  let requestCount = 0;
  context.on('request', () => (requestCount += 1));
  const percentWith = async (count: number): Promise<number> => {
    while (context.pages().length < count) await (await context.newPage()).goto(url);
    await pause(1_000 * spanS);
    requestCount = 0;
    const beforeS = cpuSeconds(process.pid);
    await pause(1_000 * spanS);
    return (100 * (cpuSeconds(process.pid) - beforeS)) / spanS;
  };
  const idle = await percentWith(0);
  const findings = [];
  for (const [count, bound] of [
    [1, 1],
    [Math.ceil(rig.options.clients / 10), 10],
  ] as const) {
    const percent = (await percentWith(count)) - idle;
    findings.push({
      what: `open consoles: ${count}`,
      measured: `${percent.toFixed(1)} % of a core`,
      atLeast: atMost([percent], bound, '% of a core'),
      aim: null,
    });
  }
  const text =
    `Processor time of the node in ${spanS} s, beyond the ${idle.toFixed(1)} % that it takes alone. ` +
    'The pages are visible tabs of Chromium; ' +
    `all of them together sent ${requestCount} requests in that time.`;
  return { findings, text, isSingleRun: true };
}
