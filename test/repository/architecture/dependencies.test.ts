/**
 * What comes with other people's packages: scripts that run when they are installed, and known
 * vulnerabilities.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import SqliteDatabase from 'better-sqlite3';
import { expect } from 'chai';

const PROJECT = join(import.meta.dirname, '../../..');

interface LockFile {
  /** By where they are installed; the project itself is at ''. */
  readonly packages: Readonly<
    Record<string, { readonly hasInstallScript?: boolean; readonly gypfile?: boolean }>
  >;
}

const lock = JSON.parse(readFileSync(join(PROJECT, 'package-lock.json'), 'utf8')) as LockFile;
const { allowScripts } = JSON.parse(readFileSync(join(PROJECT, 'package.json'), 'utf8')) as {
  readonly allowScripts: Readonly<Record<string, boolean>>;
};

/** Names of packages that run something when they are installed. */
function scriptsIn({ packages }: LockFile): readonly string[] {
  const paths = Object.keys(packages).filter(
    (path) => path !== '' && packages[path]!.hasInstallScript === true,
  );
  return [
    ...new Set(paths.map((path) => path.slice(path.lastIndexOf('node_modules/') + 'node_modules/'.length))),
  ];
}

describe('dependencies', () => {
  it('bring scripts for their installation only where package.json names them, and says whether they may run', () => {
    expect(Object.keys(allowScripts)).to.include.members(scriptsIn(lock));
    expect(Object.keys(allowScripts).filter((name) => allowScripts[name] === true)).to.deep.equal([]);
  });

  it('that bring such a script along, at any depth, are found', () => {
    const packages = {
      ...lock.packages,
      'node_modules/koa/node_modules/@evil/miner': { hasInstallScript: true },
    };
    expect(scriptsIn({ packages })).to.include('@evil/miner');
  });

  it('are not compiled by npm before 11.13, which looks for `gypfile` here, and drops it whenever it writes this file', () => {
    expect(
      lock.packages['node_modules/better-sqlite3'],
      'package-lock.json: put "gypfile": false back',
    ).to.have.property('gypfile', false);
  });

  // Before 3.51.3, a checkpoint beside a writer can lose committed pages: see "the WAL-reset bug" on sqlite.org.
  it('bring a SQLite whose checkpoints are safe', () => {
    const database = new SqliteDatabase(':memory:');
    const version = database.prepare('SELECT sqlite_version()').pluck().get() as string;
    database.close();
    expect(version.localeCompare('3.51.3', 'en', { numeric: true }), version).to.be.at.least(0);
  });

  it('have no known vulnerabilities', function () {
    const { stdout } = spawnSync('npm', ['audit', '--json'], {
      cwd: PROJECT,
      encoding: 'utf8',
      timeout: 30_000,
    });
    const report = (stdout.startsWith('{') ? JSON.parse(stdout) : {}) as {
      readonly auditReportVersion?: number;
      readonly vulnerabilities?: object;
      readonly statusCode?: number;
    };
    if (report.auditReportVersion === undefined) {
      // Mirrors often have the packages and no audits. That is nobody's fault here, in CI neither.
      this.test!.title +=
        ' (skipped: the registry answers no ' +
        `audits${report.statusCode === undefined ? '' : `, but HTTP ${report.statusCode}`})`;
      this.skip();
    }
    expect(Object.keys(report.vulnerabilities!)).to.deep.equal([]);
  });
});
