/** Checks the links between documents, and the pointers to the manual in code and configuration. */
import { execFileSync } from 'node:child_process';
import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { expect } from 'chai';
import manifest from '../../../package.json' with { type: 'json' };
import { isInHistory } from '../../support/previous-version.ts';

/** Both paths are relative to the project. */
interface Link {
  readonly from: string;
  readonly path: string;
  readonly anchor: string | undefined;
}

const PROJECT = resolve(import.meta.dirname, '../../..');
const PAGES = globSync('docs/**/*.md', { cwd: PROJECT });
/** Users keep the files that they have copied from these releases. */
const COPIED_RELEASES = [
  { version: '1.2.0', commit: '94bfe758' },
  { version: '2.0.0', commit: 'a5b3fede' },
];

describe('links to the manual', () => {
  it('lead from every document to files and headings that exist', () => {
    const links = filesIn('*.md').flatMap(linksOf);
    expect(links.length).to.be.greaterThan(500);
    expect(links.filter(isBroken)).to.deep.equal([]);
  });

  it('resolve in messages, help, comments, units, alerts and dashboards', () => {
    const files = filesIn('bin', 'lib', 'config', 'examples', 'test', 'docs/openapi.yaml');
    const pointers = files.flatMap((file) => pointersIn(file, read(file)));
    expect(pointers.map(({ from }) => from)).to.include('config/systemd/shiplog-redis.service');
    expect(pointers.filter(isBroken)).to.deep.equal([]);
  });

  for (const release of COPIED_RELEASES) {
    it(`resolve in the alerts, the dashboard and the units of ${release.version}`, function () {
      if (!isInHistory(release)) this.skip();
      const { commit } = release;
      const monitoring = git('grep', '-h', '', commit, '--', 'config/prometheus', 'config/grafana');
      const units = git('grep', '-h', '^Documentation=', commit, '--', 'config/systemd');
      const pointers = pointersIn(commit, monitoring + units);
      expect(pointers.length).to.be.greaterThan(0);
      expect(pointers.filter(isBroken)).to.deep.equal([]);
    });
  }
});

describe("the manual's pages", () => {
  it('link only to files that the package has', () => {
    const patterns = ['README.md', ...manifest.files].flatMap((pattern) => [pattern, `${pattern}/**`]);
    const packed = new Set(globSync(patterns, { cwd: PROJECT }));
    const links = ['README.md', ...PAGES].flatMap(linksOf);
    expect(links.filter(({ path }) => !packed.has(path))).to.deep.equal([]);
  });

  it('are all in the table of contents', () => {
    const listed = new Set(linksOf('docs/README.md').map(({ path }) => path));
    expect(PAGES.filter((page) => dirname(page) !== 'docs' && !listed.has(page))).to.deep.equal([]);
  });

  it('say what to do about each alert', () => {
    const alerts = read('config/prometheus/alerts.yml').match(/(?<=alert: Shiplog)\w+/g)!;
    const advice = read('docs/operate/monitoring.md') + read('docs/redis/monitoring.md');
    expect(alerts.filter((name) => !advice.includes(`\`${name}\``))).to.deep.equal([]);
  });
});

/** Returns a document's relative links and images. */
function linksOf(from: string): Link[] {
  const matches = read(from).matchAll(/(?:\]\(|<img src=")(?!https?:)([^)"#\s]*)(?:#([^)\s]+))?[)"]/g);
  return [...matches].map(([, path, anchor]) => ({
    from,
    path: path === '' ? from : join(dirname(from), path!),
    anchor,
  }));
}

/** Returns the pages that a text names by their path in the project. */
function pointersIn(from: string, text: string): Link[] {
  const matches = text.matchAll(/\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g);
  return [...matches].map(([, path, anchor]) => ({ from, path: path!, anchor }));
}

function isBroken({ path, anchor }: Link): boolean {
  if (!existsSync(join(PROJECT, path))) return true;
  return anchor !== undefined && !anchorsOf(read(path)).includes(anchor);
}

/** Derives the anchors from the headings, as GitHub does. */
function anchorsOf(text: string): readonly string[] {
  return [...text.matchAll(/^#+ (.+)$/gm)].map(([, title]) =>
    title!
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
}

/** Leaves out the fixtures, which earlier releases have written. */
function filesIn(...paths: string[]): string[] {
  const listing = git(
    'ls-files',
    '--cached',
    '--others',
    '--exclude-standard',
    '-z',
    ...paths,
    ':!test/fixtures',
  );
  return listing.split('\0').filter((file) => file !== '' && existsSync(join(PROJECT, file)));
}

function git(...args: string[]): string {
  return execFileSync('git', args, { cwd: PROJECT, encoding: 'utf8' });
}

function read(path: string): string {
  return readFileSync(join(PROJECT, path), 'utf8');
}
