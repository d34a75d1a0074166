import { expect } from 'chai';
import { COMMANDS } from '../../../lib/redis/gateway/session/command-table.ts';
import { GATEWAY_LIMITS } from '../../../lib/redis/gateway/limits.ts';
import { TestCluster } from '../../support/cluster.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { requires } from '../../support/requires.ts';
import { startLocalGateway } from '../local-gateway.ts';
import { caseFileNames, readCases } from './case-file.ts';
import { commandInfosOf } from './command-info.ts';
import { differencesOf } from './differences.ts';
import { play } from './play.ts';

describe('Valkey', () => {
  let valkey: RedisServer | undefined;
  let cluster: TestCluster | undefined;

  before(async function () {
    requires(this, 'valkey-server');
    valkey = await RedisServer.start(['--databases', String(GATEWAY_LIMITS.databaseCount)], 'valkey-server');
  });
  after(() => Promise.all([valkey?.[Symbol.asyncDispose](), cluster?.dispose()]));

  for (const fileName of caseFileNames()) {
    it(`still gives the replies that ${fileName} has recorded`, async () => {
      for (const each of readCases(fileName)) {
        const played = await play(valkey!.port, each);
        const recorded = played.filter(({ step }) => step.pattern === undefined);
        expect(differencesOf(recorded), each.title).to.deep.equal([]);
      }
    });
  }

  it('states the same arity and key positions as the gateway for each command', async () => {
    cluster = await TestCluster.create();
    await using gateway = await startLocalGateway([await cluster.start('node')]);
    expect(await shapesOf(gateway.port)).to.deep.equal(await shapesOf(valkey!.port));
  });
});

async function shapesOf(port: number): Promise<string[]> {
  const names = [...COMMANDS.keys()];
  const infos = await commandInfosOf(port, names);
  expect([...infos.keys()]).to.deep.equal(names);
  return [...infos].map(([name, { shape }]) => [name, ...shape].join(' '));
}
