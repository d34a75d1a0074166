import { expect } from 'chai';

import { parseRequestTarget } from '../../lib/http/request/request-target.ts';
import { methodsOf } from '../../lib/http/route.ts';
import { ALL_ROUTES } from './declared-routes.ts';

describe('the declared routes', () => {
  it('have no method and path twice', () => {
    const names = ALL_ROUTES.flatMap((route) => methodsOf(route).map((method) => `${method} ${route.path}`));
    expect(names).to.deep.equal([...new Set(names)]);
  });

  it('have only paths that a request can reach', () => {
    const routes = Map.groupBy(ALL_ROUTES, ({ path }) => path);
    for (const route of ALL_ROUTES) {
      const { path } = route;
      const target = path !== '/' && path.endsWith('/') ? `${path}key` : path;
      expect(parseRequestTarget(target, routes).declared).to.include(route);
    }
  });
});
