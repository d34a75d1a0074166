import { expect } from 'chai';
import { DATA_COMMANDS } from '../../../lib/redis/evaluator/commands/data-commands.ts';
import { SESSION_COMMAND_NAMES } from '../../../lib/redis/evaluator/commands/unsupported.ts';
import { COMMANDS } from '../../../lib/redis/gateway/session/command-table.ts';
import { TestCluster } from '../../support/cluster.ts';
import { type LocalGateway, startLocalGateway } from '../local-gateway.ts';
import { caseFileNames, commandNameOf, readCases } from './case-file.ts';
import { differencesOf } from './differences.ts';
import { play } from './play.ts';
import { NODE_FLAGS, describeOnBothPaths } from '../write-paths.ts';

const CASES = caseFileNames().flatMap(readCases);

describe('the gateway', () => {
  it('has a case for each of its commands', () => {
    const covered = new Set(CASES.flatMap(({ steps }) => steps.map(commandNameOf)));
    expect([...COMMANDS.keys()].filter((name) => !covered.has(name))).to.deep.equal([]);
  });

  it('has told the evaluator the names of the commands that it serves itself', () => {
    expect([...COMMANDS.keys()]).to.have.members([...DATA_COMMANDS.keys(), ...SESSION_COMMAND_NAMES]);
  });
});

describeOnBothPaths('the gateway in recorded cases', (path) => {
  let cluster: TestCluster | undefined;
  let gateway: LocalGateway | undefined;

  before(async () => {
    cluster = await TestCluster.create();
    gateway = await startLocalGateway([await cluster.start('node', NODE_FLAGS[path])]);
  });
  after(async () => {
    await gateway?.[Symbol.asyncDispose]();
    await cluster?.dispose();
  });

  for (const each of CASES) {
    it(each.title, async () => {
      expect(differencesOf(await play(gateway!.port, each))).to.deep.equal([]);
    });
  }
});
