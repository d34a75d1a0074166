import { expect } from 'chai';
import type { LogFields, Logger } from '../../../lib/env/observe/logger.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { promotionEvents, threeNodes } from './three-nodes.ts';

describe('an old primary that returns and reaches no member', () => {
  it('keeps running, and warns in its status, its log and a promotion plan that it may have been replaced', async () => {
    const { cluster, a, b, c } = await threeNodes();
    for (const each of [b, c, a]) await each.stop();
    const said: string[] = [];
    a.logger = {
      ...SILENT_LOGGER,
      warn: (message: string, _fields?: LogFields) => void said.push(message),
    } satisfies Logger;
    await a.start();
    expect(a.node.report.status()).to.include({ state: 'primary', doubt: 'alone' });
    await cluster.clock.advance(12_000);
    const warnings = said.filter((message) => message.includes('no other member follows it'));
    expect(warnings).to.have.length(1);
    const [planned] = await cluster.clock.until(promotionEvents(a));
    expect(planned)
      .to.have.nested.property('plan.warnings')
      .that.satisfies((notes: string[]) => notes.some((note) => note.startsWith('no other member answers')));

    await b.start();
    await cluster.clock.untilTrue(() => a.node.report.status().doubt === null);
    await cluster.stopAll();
  });
});
