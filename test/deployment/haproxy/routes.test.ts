/** Holds the shipped configurations against the routes of a node. It reads the files, and needs no HAProxy. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'chai';
import { DECLARED_ROUTES } from '../../http/declared-routes.ts';

const ROOT = join(import.meta.dirname, '../../..');

/** Operators send these calls straight to a node, although a client's token allows them. */
const WITHHELD = ['/', '/usage', '/queues', '/history/', '/snapshot', '/traffic', '/undo'];

const CLIENT_PATHS = new Set(
  [...DECLARED_ROUTES.values()]
    .filter(({ scope }) => scope === 'client-read' || scope === 'client-write')
    .map(({ path }) => path),
);
const PASSED_PATHS = [...CLIENT_PATHS].filter((path) => !WITHHELD.includes(path));

/** Returns the paths that a configuration does not deny. As in a route, a slash at the end marks a prefix. */
function pathsPassedBy(file: string): readonly string[] {
  const config = readFileSync(join(ROOT, 'config', file), 'utf8');
  const names = /^ +http-request deny deny_status 404 unless (.*)$/m.exec(config)![1]!.split(' || ');
  return [...config.matchAll(/^ +acl (\w+) (path|path_beg) (.*)$/gm)]
    .filter(([, name]) => names.includes(name!))
    .flatMap(([, , match, paths]) =>
      paths!.split(' ').filter((path) => path.endsWith('/') === (match === 'path_beg')),
    );
}

describe("HAProxy's routes", () => {
  for (const file of ['haproxy.cfg', 'haproxy-clusters.cfg']) {
    it(`in ${file} are the routes for clients, except those that it withholds on purpose`, () => {
      expect(pathsPassedBy(file)).to.have.members(PASSED_PATHS);
    });
  }

  it('are listed in the manual', () => {
    const manual = readFileSync(join(ROOT, 'docs/operate/proxies.md'), 'utf8');
    const listed = /^\| any path except (.*?) \|/m.exec(manual)![1]!;
    expect(listed.replaceAll('`', '').split(', ')).to.have.members(PASSED_PATHS);
  });
});
