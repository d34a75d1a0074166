/** Runs commands with the list `client/urls` of `shiplog init`, while an application writes. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { requires } from '../support/requires.ts';
import { eventually } from './init/eventually.ts';
import { BUCKET_ORIGIN, startBucket } from './init/site-bucket.ts';
import { SITE_REQUIREMENTS, Site } from './init/site.ts';
import { whileWriting } from './init/while-writing.ts';

const [FIRST, SECOND] = ['10.0.0.1', '10.0.0.2'] as const;

describe('commands with a list of nodes', function () {
  this.timeout(180_000);
  let site: Site;
  const shiplog = (words: string): Promise<string> => site.type(`bin/shiplog ${words}`);

  before(async function () {
    requires(this, ...SITE_REQUIREMENTS, 'minio');
    site = await Site.open();
    await Promise.all([startBucket(site), site.boot(FIRST), site.boot(SECOND)]);
    const bucket = `--bucket 's3://backups/shop?endpoint=${BUCKET_ORIGIN}' --bucket-credentials-file aws-credentials`;
    await shiplog(`init ${FIRST} ${SECOND} ${bucket}`);
    for (const [name, address] of Object.entries({ node2: SECOND, node1: FIRST })) {
      await site.type(
        `scp -r shiplog-cluster/${name} root@${address}: && ssh root@${address} sh ${name}/install.sh`,
      );
    }
    Object.assign(site.variables, {
      SHIPLOG_URL: readFileSync(join(site.home, 'shiplog-cluster/client/urls'), 'utf8'),
      SHIPLOG_TOKEN_FILE: 'shiplog-cluster/admin.token',
      SHIPLOG_CA_FILE: 'shiplog-cluster/ca.pem',
    });
  });
  after(() => site?.close());

  it('work from the moment at which the first machine dies, and apply each write once', async () => {
    const written = await whileWriting(site, 'app/', async () => {
      expect(await shiplog('incr count')).to.equal('1\n');
      await eventually(async () => (await shiplog('status 2>&1')).includes('automatic failover is ready'));
      await site.kill(FIRST);
      expect(await Promise.all([shiplog('incr count'), shiplog('keys count')])).to.deep.equal([
        '2\n',
        'count\n',
      ]);

      await shiplog('export count.ndjson --prefix count');
      await shiplog('del count');
      await shiplog('import count.ndjson');
      expect(await shiplog('get count --url "$(cat shiplog-cluster/client/urls)"')).to.match(/^2\n?$/);
      // The watch ends because its command fails.
      expect(await shiplog(`watch count --initial --exec 'cat; false' || true`)).to.equal('2');
      expect(await shiplog('du')).to.contain('app/');
      expect(await shiplog('status; echo $?'))
        .to.contain('node1\t-\tno answer')
        .and.contain('node2\tprimary')
        .and.match(/^4$/m);
    });
    expect(await shiplog('keys app/ --count')).to.equal(`${written.length}\n`);
  });
});
