/** `npm run record-redis-cases` writes the replies of the installed Valkey into the case files. */
import { GATEWAY_LIMITS } from '../../../lib/redis/gateway/limits.ts';
import { RedisServer } from '../../support/redis-server.ts';
import { caseFileNames, readCases, writeCases } from './case-file.ts';
import { play } from './play.ts';

await using valkey = await RedisServer.start(
  ['--databases', String(GATEWAY_LIMITS.databaseCount)],
  'valkey-server',
);
for (const fileName of caseFileNames()) {
  const cases = readCases(fileName);
  for (const each of cases) {
    for (const step of each.steps) step.replies = {};
    for (const { step, mode, reply } of await play(valkey.port, each)) {
      if (step.pattern === undefined && reply !== step.replies.resp2) step.replies[mode] = reply;
    }
  }
  writeCases(fileName, cases);
}
