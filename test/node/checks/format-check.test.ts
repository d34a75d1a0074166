import { expect } from 'chai';
import { match, restore, spy, stub } from 'sinon';
import { ShiplogError } from '../../../lib/base/errors.ts';
import { SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { callbacksOf } from '../../../lib/write/commit-request.ts';
import { GroupCommit } from '../../../lib/write/group-commit.ts';
import { engineOf } from '../../services/past/undo-pair.ts';
import { executeSingle } from '../../support/execute.ts';
import { type Machine, MemoryCluster } from '../../support/memory-cluster.ts';
import { checkOf } from './verdicts.ts';

describe('the check table-format', () => {
  let cluster: MemoryCluster;
  let a: Machine;
  const warn = spy();

  beforeEach(async () => {
    warn.resetHistory();
    cluster = new MemoryCluster();
    a = cluster.machine('a');
    a.logger = { ...SILENT_LOGGER, warn };
    await a.start();
  });
  afterEach(async () => {
    restore();
    await cluster.stopAll();
  });

  async function write(): Promise<void> {
    const put = { kind: 'put', key: 'k', value: 'v', expiresAtMs: 4e12 } as const;
    await cluster.clock.until(executeSingle(a.node.writes, put, {}));
    await cluster.clock.advance(5_000);
  }

  it("fails, with one warning, for as long as the index can't be built", async () => {
    const store = Object.assign(engineOf(a).store, { indexFailure: 'the disk is full' });
    await write();
    await write();
    expect(checkOf(a, 'table-format')!.cause).to.match(/index .*: the disk is full/);
    expect(warn.args).to.have.length(1);
    Object.assign(store, { indexFailure: undefined });
    expect(checkOf(a, 'table-format')).to.equal(undefined);
  });

  it("fails, with one warning and ever fewer attempts, while the primary can't log the upgrade record", async () => {
    stub(engineOf(a).store, 'sizeBytes').returns(2 ** 30);
    const execute = stub(GroupCommit.prototype, 'execute').callThrough();
    const attempts = execute
      .withArgs(match.hasNested('request.fingerprint', '0'.repeat(16)))
      .callsFake((commit) =>
        callbacksOf(commit).onFailed(new ShiplogError('overloaded', 'too many writes wait')),
      );
    await write();
    await cluster.clock.advance(30_000);
    expect(attempts.callCount).to.be.within(2, 10);
    expect(checkOf(a, 'table-format')!.cause).to.include('too many writes wait');
    expect(warn.args).to.have.length(1);
    execute.restore();
    await cluster.clock.advance(60_000);
    expect([engineOf(a).table.writeLevel, checkOf(a, 'table-format')]).to.deep.equal([13, undefined]);
  });
});
