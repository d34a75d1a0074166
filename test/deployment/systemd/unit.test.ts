import { spawnSync } from 'node:child_process';
import { accessSync, constants, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'chai';
import { LIMITS } from '../../../lib/base/limits.ts';
import { EXIT_CODES, type ExitReason } from '../../../lib/cli/exit-codes.ts';
import { requires } from '../../support/requires.ts';
import { UNIT_PATH, durationMsOf, settingNamed, settingsNamed } from './unit-file.ts';

const PROJECT = join(import.meta.dirname, '../../..');
/** systemd's own scale: 0 = nothing could go wrong, 10 = no protection. */
const EXPOSURE_MAX = 1;

describe('config/systemd/shiplog@.service', () => {
  describe('in the eyes of systemd-analyze', () => {
    let directory: string;
    let copy: string;

    before(function () {
      requires(this, 'systemd-analyze');
      directory = mkdtempSync(join(tmpdir(), 'shiplog-unit-'));
      copy = join(directory, 'shiplog@.service');
      // Nothing is installed in /opt here; the program of this tree stands in for it.
      writeFileSync(copy, readFileSync(UNIT_PATH, 'utf8').replaceAll('/opt/shiplog', PROJECT));
    });
    after(() => {
      if (directory !== undefined) rmSync(directory, { recursive: true, force: true });
    });

    it('is a valid unit, as a template and as an instance', () => {
      for (const name of ['shiplog@.service', 'shiplog@primary.service']) {
        const { status, stdout, stderr } = analyze(
          'verify',
          '--recursive-errors=no',
          '--man=no',
          join(directory, name),
        );
        expect({ name, status, said: stdout + stderr }).to.deep.equal({ name, status: 0, said: '' });
      }
    });

    it('would be found out if it named a setting that does not exist', () => {
      const broken = join(directory, 'broken.service');
      writeFileSync(broken, readFileSync(copy, 'utf8').replace('NoNewPrivileges=', 'NoNewPrivilege='));
      expect(analyze('verify', '--recursive-errors=no', '--man=no', broken).stderr).to.contain(
        'NoNewPrivilege',
      );
    });

    it('takes the access tokens as a credential with credentials.conf beside it', () => {
      const dropIn = join(directory, 'shiplog@.service.d');
      const content = readFileSync(join(PROJECT, 'config/systemd/credentials.conf'), 'utf8');
      mkdirSync(dropIn);
      try {
        writeFileSync(join(dropIn, 'credentials.conf'), content);
        const { status, stdout, stderr } = analyze(
          'verify',
          '--recursive-errors=no',
          '--man=no',
          join(directory, 'shiplog@primary.service'),
        );
        expect({ status, said: stdout + stderr }).to.deep.equal({ status: 0, said: '' });
        writeFileSync(
          join(dropIn, 'credentials.conf'),
          content.replace('LoadCredential=tokens:', 'LoadCredential=no/name:'),
        );
        expect(
          analyze('verify', '--recursive-errors=no', '--man=no', join(directory, 'shiplog@primary.service'))
            .stderr,
        ).to.contain('credentials.conf');
      } finally {
        rmSync(dropIn, { recursive: true });
      }
    });

    it('may write to its archive with archive.conf beside it', () => {
      const dropIn = join(directory, 'shiplog@.service.d');
      const content = readFileSync(join(PROJECT, 'config/systemd/archive.conf'), 'utf8');
      const archive = /^Environment=SHIPLOG_ARCHIVE=file:\/\/(.+)$/m.exec(content)![1]!;
      expect(content).to.contain(`\nReadWritePaths=-${archive}\n`);
      mkdirSync(dropIn);
      try {
        writeFileSync(join(dropIn, 'archive.conf'), content);
        const instance = join(directory, 'shiplog@primary.service');
        const { status, stdout, stderr } = analyze('verify', '--recursive-errors=no', '--man=no', instance);
        expect({ status, said: stdout + stderr }).to.deep.equal({ status: 0, said: '' });
      } finally {
        rmSync(dropIn, { recursive: true });
      }
    });

    it(`leaves an exposure of at most ${EXPOSURE_MAX}, and says why of everything that it leaves open`, () => {
      const { status, stdout, stderr } = analyze(
        'security',
        '--offline=yes',
        `--threshold=${EXPOSURE_MAX * 10}`,
        copy,
      );
      expect(status, stdout + stderr).to.equal(0);
      expect(exposureIn(stdout)).to.be.within(0, EXPOSURE_MAX);
      const findings = JSON.parse(analyze('security', '--offline=yes', '--json=short', copy).stdout) as {
        name: string;
        exposure: string | null;
      }[];
      const open = findings
        .filter(({ exposure }) => exposure !== null)
        .map(({ name }) => `${name.split('=')[0]!}=`);
      const explained = [...readFileSync(UNIT_PATH, 'utf8').matchAll(/^#   (\w+=) {2,}\S/gm)].map(
        ([, name]) => name!,
      );
      expect(new Set(open)).to.deep.equal(new Set(explained));
    });

    it('talks to the networks in addresses.conf instead of its own where that is beside it', () => {
      const dropIn = join(directory, 'shiplog@.service.d');
      const content = readFileSync(join(PROJECT, 'config/systemd/addresses.conf'), 'utf8');
      mkdirSync(dropIn);
      try {
        writeFileSync(join(dropIn, 'addresses.conf'), content);
        const { status, stdout, stderr } = analyze(
          'verify',
          '--recursive-errors=no',
          '--man=no',
          join(directory, 'shiplog@primary.service'),
        );
        expect({ status, said: stdout + stderr }).to.deep.equal({ status: 0, said: '' });
        expect(exposureIn(analyze('security', '--offline=yes', copy).stdout)).to.equal(EXPOSURE_MAX);
        // It is less only where localhost is all that is left, so nothing of what the unit itself allows.
        writeFileSync(join(dropIn, 'addresses.conf'), content.replace('IPAddressAllow=10.0.0.0/24\n', ''));
        expect(exposureIn(analyze('security', '--offline=yes', copy).stdout)).to.be.below(EXPOSURE_MAX);
      } finally {
        rmSync(dropIn, { recursive: true });
      }
    });
  });

  it('starts a launcher that exists and is executable', () => {
    const [program, ...args] = settingNamed('ExecStart').split(' ');
    expect(program).to.match(/^\/opt\/shiplog\//);
    accessSync(program!.replace('/opt/shiplog', PROJECT), constants.X_OK);
    expect(args).to.deep.equal(['serve', '--config', '/etc/shiplog/%i.json']);
  });

  it('reloads the configuration with the signal that a node takes for that', () => {
    expect(settingsNamed('ExecReload')).to.include('/bin/kill -HUP $MAINPID');
  });

  it('restarts a node, unless its exit code calls for an operator', () => {
    const restart: Readonly<Record<ExitReason, boolean>> = {
      ok: true,
      failed: true,
      usage: false,
      notFound: true,
      unreachable: true,
      notEqual: true,
      outcomeUnknown: true,
      promotionRefused: true,
      positionLost: true,
      notChecked: true,
      archiveKeyNeeded: true,
      logDamaged: false,
      diskFailed: false,
      dataDirectoryInUse: true,
      portInUse: true,
      dataDirectoryInvalid: false,
      storeFailed: false,
      diskFull: true,
      retryLater: true,
      noPermission: false,
      badConfig: false,
    };
    const reasons = Object.keys(EXIT_CODES) as ExitReason[];
    const expected = reasons.filter((reason) => !restart[reason]).map((reason) => EXIT_CODES[reason].code);
    expect(settingNamed('RestartPreventExitStatus').split(' ').map(Number)).to.deep.equal(expected);
  });

  it('explains each of these codes', () => {
    const comments = readFileSync(UNIT_PATH, 'utf8').replaceAll(/\n# /g, ' ');
    for (const { code, meaning } of Object.values(EXIT_CODES)) {
      const isPrevented = settingNamed('RestartPreventExitStatus').split(' ').includes(String(code));
      if (isPrevented) expect(comments).to.contain(`${code} ${meaning}`);
    }
  });

  it('gives a clean stop the time that it may take, and the watchdog more than that', () => {
    expect(durationMsOf('TimeoutStopSec')).to.equal(15_000).and.to.be.above(LIMITS.cleanStopMs);
    // The watchdog is not fed while a node stops.
    expect(durationMsOf('WatchdogSec') / 2).to.be.above(LIMITS.cleanStopMs);
  });

  it('goes on starting a node whose trouble may be over in hours: a full disk, an address that comes late', () => {
    expect(settingNamed('StartLimitIntervalSec')).to.equal('0');
  });

  it('lets V8 compile', () => {
    expect(settingsNamed('MemoryDenyWriteExecute')).to.deep.equal([]);
  });

  it('runs as the account that shiplog.sysusers.conf creates', () => {
    const sysusers = readFileSync(join(PROJECT, 'config/systemd/shiplog.sysusers.conf'), 'utf8');
    expect(sysusers).to.match(new RegExp(`^u ${settingNamed('User')} `, 'm'));
    expect(settingNamed('Group')).to.equal(settingNamed('User'));
  });
});

function exposureIn(report: string): number {
  return Number(/Overall exposure level for \S+: ([\d.]+)/.exec(report)?.[1]);
}

function analyze(...args: readonly string[]): { status: number | null; stdout: string; stderr: string } {
  return spawnSync('systemd-analyze', ['--no-pager', ...args], {
    encoding: 'utf8',
    env: { ...process.env, LC_ALL: 'C.UTF-8', SYSTEMD_COLORS: '0' },
  });
}

describe('config/systemd/shiplog-redis.socket', () => {
  it('holds both addresses of localhost, and starts although IPv6 is turned off', () => {
    const path = join(PROJECT, 'config/systemd/shiplog-redis.socket');
    expect(settingsNamed('ListenStream', path)).to.deep.equal(['127.0.0.1:6379', '[::1]:6379']);
    expect(settingsNamed('FreeBind', path)).to.deep.equal(['yes']);
  });
});
