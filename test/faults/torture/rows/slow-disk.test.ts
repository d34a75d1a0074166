import { expect } from 'chai';
import { constants, fsyncSync, writeSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { requires } from '../../../support/requires.ts';
import { slowDown } from './slow-disk.ts';
import { Workbench } from '../rig/workbench.ts';

describe('the slow disk', () => {
  it("delays writes like the log's, and only the syncs of other threads", async function () {
    requires(this, 'strace', 'root');
    const workbench = Workbench.open();
    try {
      const { O_CREAT, O_DSYNC, O_RDWR } = constants;
      await using file = await open(workbench.path('segment'), O_CREAT | O_DSYNC | O_RDWR);
      const { log, others } = await slowDown(process.pid, 1, workbench);
      await file.write('a group', 0);
      writeSync(file.fd, 'a page', 0);
      fsyncSync(file.fd);
      await Promise.all([log.end(), others.end()]);
      expect({ log: log.count, others: others.count }).to.deep.equal({ log: 1, others: 1 });
    } finally {
      workbench.close();
    }
  });
});
