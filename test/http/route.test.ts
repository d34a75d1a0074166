import { expect } from 'chai';

import { parseRequestTarget } from '../../lib/http/request/request-target.ts';
import { type Route, RouteTable } from '../../lib/http/route.ts';
import { DECLARED_ROUTES } from './declared-routes.ts';

const STATUS: Route = { methods: ['GET'], path: '/status', scope: 'monitor' };

describe('the table of routes', () => {
  it('finds a route by its exact method and path, and takes HEAD for GET', () => {
    const table = new RouteTable([STATUS, { ...STATUS, methods: ['DELETE'], scope: 'admin' }]);
    expect(table.find('HEAD', '/status')).to.equal(STATUS);
    expect(table.find('DELETE', '/status')?.scope).to.equal('admin');
    expect(table.find('POST', '/status')).to.equal(undefined);
    expect(table.find('GET', '/status/')).to.equal(undefined);
    expect(table.methodsAt('/status')).to.deep.equal(['DELETE', 'GET', 'HEAD']);
  });

  it('refuses a route without a scope', () => {
    // @ts-expect-error The type requires a scope too.
    const route: Route = { methods: ['POST'], path: '/new' };
    expect(() => new RouteTable([route])).to.throw('POST /new declares no scope');
  });

  it('refuses a route that would replace another', () => {
    expect(() => new RouteTable([STATUS, { ...STATUS, scope: 'open' }])).to.throw(
      'GET /status is declared twice',
    );
  });

  it('has only paths that a request can reach', () => {
    for (const { path } of DECLARED_ROUTES.values()) {
      const target = path !== '/' && path.endsWith('/') ? `${path}key` : path;
      expect(parseRequestTarget(target).route).to.equal(path);
    }
  });
});
