import { expect } from 'chai';
import { targetForRedirect } from '../../../lib/http/request/request-target.ts';

describe('the target of a redirect', () => {
  it('names the same key after a client has resolved it', () => {
    for (const key of ['tmp/../config', 'tmp/%2e%2E/config', './config', 'tmp/..', 'tmp\\..\\config']) {
      const { pathname, search } = new URL(targetForRedirect(`/del/${key}?ack=1`), 'http://primary');
      expect(decodeURIComponent(pathname) + search).to.equal(`/del/${decodeURIComponent(key)}?ack=1`);
    }
  });

  it('is unchanged if it has no dot segments', () => {
    for (const target of ['/set/a/b.c?ttl=1m', '/keys?prefix=tmp/../']) {
      expect(targetForRedirect(target)).to.equal(target);
    }
  });
});
