import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { ShiplogError } from '../../lib/base/errors.ts';
import { isLoopback } from '../../lib/protocol/node-url.ts';
import { FileReloader, type Reading } from '../../lib/config/file-reloader.ts';
import { type ConfigInput, composeConfig, loadConfig } from '../../lib/config/load.ts';
import { Refusal } from '../../lib/config/option-types.ts';
import { OPTIONS, OPTION_NAMES, flagOf, variableOf } from '../../lib/config/schema.ts';
import { RealClock } from '../../lib/env/time/real-clock.ts';
import { RealDisk } from '../../lib/env/disk/real-disk.ts';
import { rejectionOf } from '../env/rejection.ts';
import { timeSince } from '../support/test-times.ts';

const nothing: ConfigInput = { environment: {}, flags: {} };

describe('configuration', () => {
  it('has defaults that are acceptable by themselves', () => {
    const { values, sources } = composeConfig(nothing, undefined);
    expect(values).to.include({
      host: '127.0.0.1',
      port: 4455,
      segmentBytes: 64 * 1024 * 1024,
      readyLagMs: 5_000,
    });
    expect(new Set(Object.values(sources))).to.deep.equal(new Set(['default']));
    for (const name of OPTION_NAMES) {
      const { type, fallback } = OPTIONS[name];
      if (fallback !== undefined) expect(type(fallback), name).to.not.be.instanceOf(Refusal);
    }
  });

  it('prefers flags to the environment to the file to the defaults', () => {
    const file = JSON.stringify({ port: 1, segmentBytes: '1MiB', readyLagMs: '1s', logLevel: 'debug' });
    const environment = {
      SHIPLOG_PORT: '2',
      SHIPLOG_SEGMENT_BYTES: '2MiB',
      SHIPLOG_READY_LAG_MS: '2s',
      PORT: '9',
    };
    const { values, sources } = composeConfig(
      { file: 'a.json', environment, flags: { port: '3', segmentBytes: '3MiB' } },
      file,
    );
    expect(values).to.include({
      port: 3,
      segmentBytes: 3 * 1024 * 1024,
      readyLagMs: 2_000,
      logLevel: 'debug',
      host: '127.0.0.1',
    });
    expect(sources).to.include({
      port: 'flag',
      readyLagMs: 'environment',
      logLevel: 'file',
      host: 'default',
    });
  });

  it('takes an empty variable for one that is not set', () => {
    expect(composeConfig({ ...nothing, environment: { SHIPLOG_PORT: '' } }, undefined).values.port).to.equal(
      4455,
    );
  });

  it("refuses an empty setting for the archive's key file, which would turn encryption off", () => {
    const flags = { archive: 'file:///backup' };
    const environment = { SHIPLOG_ARCHIVE_KEY_FILE: '' };
    const expected = 'is "", expected the path of a file';
    expect(() => composeConfig({ flags, environment }, undefined)).to.throw(expected);
    expect(() => composeConfig({ ...nothing, flags: { ...flags, archiveKeyFile: '' } }, undefined)).to.throw(
      expected,
    );
    expect(() => composeConfig({ ...nothing, flags }, '{ "archiveKeyFile": "" }')).to.throw(expected);
  });

  it('leaves the variables of the command line alone', () => {
    expect(() =>
      composeConfig(
        { ...nothing, environment: { SHIPLOG_URL: 'http://a:1', SHIPLOG_CONFIG: 'x' } },
        undefined,
      ),
    ).not.to.throw();
  });

  it('derives a distinct flag and variable from each option', () => {
    expect(flagOf('requestBodiesBytesMax')).to.equal('--request-bodies-bytes-max');
    expect(variableOf('dataDir')).to.equal('SHIPLOG_DATA_DIR');
    expect(new Set(OPTION_NAMES.map(variableOf)).size).to.equal(OPTION_NAMES.length);
  });

  const wrong: readonly (readonly [
    title: string,
    input: Partial<ConfigInput>,
    file: string | undefined,
    message: string,
  ])[] = [
    [
      'an unknown option in the file',
      {},
      '{"prot": 1}',
      'n.json: prot is not a known option; did you mean port?',
    ],
    [
      'another spelling of an option',
      {},
      '{"data-dir": "x"}',
      'n.json: data-dir is not a known option; did you mean dataDir?',
    ],
    ['an option that resembles nothing', {}, '{"colour": 1}', 'n.json: colour is not a known option'],
    [
      'an unknown variable',
      { environment: { SHIPLOG_HSOT: 'a' } },
      undefined,
      'SHIPLOG_HSOT is not a known option; did you mean SHIPLOG_HOST?',
    ],
    [
      'a wrong value in the file',
      {},
      '{"port": "x"}',
      'n.json: port is "x", expected an integer from 0 to 65535',
    ],
    [
      'a wrong value in the environment',
      { environment: { SHIPLOG_LOG_LEVEL: 'loud' } },
      undefined,
      'SHIPLOG_LOG_LEVEL is "loud", expected one of error, warn, info, debug',
    ],
    [
      'a wrong value of a flag',
      { flags: { segmentBytes: '1KiB' } },
      undefined,
      '--segment-bytes is "1KiB", expected bytes, e.g. "64MiB", from 64KiB to 1GiB',
    ],
    [
      'a wrong item of a list',
      {},
      '{"peers": ["http://a:1", 5]}',
      'n.json: peers[1] is 5, expected a URL like "http://10.0.0.5:4455"',
    ],
    ['something else than a list', {}, '{"peers": 5}', 'n.json: peers is 5, expected a list'],
    ['null', {}, '{"host": null}', 'n.json: host is null, expected a host name or address'],
    ['a file that is no object', {}, '[1]', 'n.json is [1], expected a JSON object of options'],
    [
      'a wrong value that a flag hides',
      { flags: { port: '1' } },
      '{"port": -1}',
      'n.json: port is -1, expected an integer from 0 to 65535',
    ],
    [
      'a window that ends before it begins',
      {},
      '{"retentionMsMin": "2h", "retentionMsMax": "1h"}',
      'n.json: retentionMsMin: 7200000 ms is more than retentionMsMax, 3600000 ms',
    ],
  ];
  for (const [title, input, file, message] of wrong) {
    it(`names ${title}`, () => {
      expect(complaintOf({ ...nothing, ...input, file: 'n.json' }, file)).to.equal(message);
    });
  }

  it('ignores and reports the variables that Kubernetes and Docker set for a service', () => {
    const environment = {
      SHIPLOG_SERVICE_HOST: '10.96.0.7',
      SHIPLOG_SERVICE_PORT: '4455',
      SHIPLOG_SERVICE_PORT_HTTP: '4455',
      SHIPLOG_PORT: 'tcp://10.96.0.7:4455',
      SHIPLOG_PORT_4455_TCP: 'tcp://10.96.0.7:4455',
      SHIPLOG_PORT_4455_TCP_PROTO: 'tcp',
      SHIPLOG_PORT_4455_TCP_PORT: '4455',
      SHIPLOG_PORT_4455_TCP_ADDR: '10.96.0.7',
      SHIPLOG_NAME: '/web/shiplog',
      SHIPLOG_ENV_PATH: '/usr/bin',
      // Of a service called shiplog-primary.
      SHIPLOG_PRIMARY_SERVICE_HOST: '10.96.0.8',
      SHIPLOG_PRIMARY_PORT: 'tcp://10.96.0.8:4455',
    };
    const { values, ignoredVariables } = composeConfig(
      { ...nothing, environment: { ...environment, SHIPLOG_LOG_LEVEL: 'debug' } },
      undefined,
    );
    expect(values).to.include({ port: 4455, name: undefined, logLevel: 'debug' });
    expect(ignoredVariables).to.deep.equal(Object.keys(environment));
    for (const wrong of [
      { SHIPLOG_PORT: 'http' },
      { SHIPLOG_NAME: '/web' },
      { SHIPLOG_SERVICE: 'x' },
      { SHIPLOG_PROT: '1' },
    ]) {
      expect(complaintOf({ ...nothing, environment: { ...environment, ...wrong } }, undefined))
        .to.include(Object.keys(wrong)[0])
        .and.not.include('\n');
    }
  });

  it('names the first few of many unknown options, in a moment', () => {
    const many = Object.fromEntries(Array.from({ length: 25_000 }, (_, index) => [`option${index}`, 'x']));
    const start = timeSince();
    const lines = complaintOf({ ...nothing, file: 'n.json' }, JSON.stringify(many)).split('\n');
    expect(lines).to.have.lengthOf(6);
    expect(lines.at(-1)).to.equal('n.json: 24995 more options are unknown');
    expect(
      complaintOf({ ...nothing, file: 'n.json' }, JSON.stringify({ ['x'.repeat(1_000_000)]: 1 })).length,
    ).to.be.below(200);
    expect(timeSince(start).cpuSeconds).to.be.below(1);
  });

  it('names an option that the file has twice, however it is spelt there', () => {
    expect(
      complaintOf(
        { ...nothing, file: 'n.json' },
        '{"ackMinimum": 1, "peers": ["http://port:1"], "ackMinimum" : "memory"}',
      ),
    ).to.equal('n.json: ackMinimum is there more than once, expected one value');
    expect(complaintOf({ ...nothing, file: 'n.json' }, '{"port": 1, "p\\u006frt": 2}')).to.equal(
      'n.json: port is there more than once, expected one value',
    );
    expect(composeConfig({ ...nothing, file: 'n.json' }, '{"name": "port", "port": 1}').values).to.include({
      name: 'port',
      port: 1,
    });
  });

  it('names the line of a JSON mistake', () => {
    expect(complaintOf({ ...nothing, file: 'n.json' }, '{\n  "port": 1,\n}')).to.match(
      /^n\.json is not JSON: .*line 3 column 1/,
    );
  });

  it('names everything that is wrong, one thing a line', () => {
    const complaint = complaintOf(
      { file: 'n.json', environment: { SHIPLOG_PORT: 'a' }, flags: { host: '' } },
      '{"logLevel": 1, "nmae": 1}',
    );
    expect(complaint.split('\n')).to.have.lengthOf(4);
  });

  it('tells a wrong command line from a wrong configuration', () => {
    const codeOf = (input: Partial<ConfigInput>): string => {
      try {
        composeConfig({ ...nothing, ...input }, undefined);
      } catch (error) {
        return (error as ShiplogError).code;
      }
      return 'none';
    };
    const environment = { SHIPLOG_PORT: 'a' };
    expect(
      [{ flags: { port: '99999' } }, { environment }, { flags: { port: '99999' }, environment }].map(codeOf),
    ).to.deep.equal(['bad-flag', 'bad-config', 'bad-config']);
  });

  it('does not repeat a long value in full', () => {
    expect(
      complaintOf({ ...nothing, file: 'n.json' }, JSON.stringify({ port: 'x'.repeat(1_000) })).length,
    ).to.be.below(200);
  });

  for (const name of ['__proto__', 'constructor', 'toString']) {
    it(`refuses an option named ${name}`, () => {
      expect(complaintOf({ ...nothing, file: 'n.json' }, `{"${name}": {}}`)).to.equal(
        `n.json: ${name} is not a known option`,
      );
    });
  }

  it('refuses to listen beyond loopback without access tokens, unless told that this is insecure', () => {
    expect(complaintOf({ ...nothing, flags: { host: '0.0.0.0' } }, undefined))
      .to.match(/^--host: 0\.0\.0\.0 is not loopback/)
      .and.not.include('\n');
    expect(
      composeConfig({ ...nothing, flags: { host: '10.0.0.1', insecure: true } }, undefined).values.host,
    ).to.equal('10.0.0.1');
    expect(
      composeConfig({ ...nothing, flags: { host: '10.0.0.1', tokenFile: 'tokens' } }, undefined).values.host,
    ).to.equal('10.0.0.1');
  });

  it('accepts client certificates as access control', () => {
    const flags = { host: '10.0.0.1', certFile: 'c', keyFile: 'k' };
    expect(complaintOf({ ...nothing, flags }, undefined)).to.match(/^--host: 10\.0\.0\.1 is not loopback/);
    expect(
      composeConfig({ ...nothing, flags: { ...flags, clientCaFile: 'ca' } }, undefined).values.host,
    ).to.equal('10.0.0.1');
  });

  for (const [title, flags, complaint] of [
    ['a certificate without its key', { certFile: 'c' }, /^--cert-file: .* set keyFile, too$/],
    ['a key without its certificate', { keyFile: 'k' }, /^--key-file: .* set certFile, too$/],
    [
      'to ask for certificates over plain HTTP',
      { clientCaFile: 'ca' },
      /^--client-ca-file: .* set certFile and keyFile, too$/,
    ],
    [
      'to tell others of HTTP where it speaks HTTPS',
      { certFile: 'c', keyFile: 'k', advertise: 'http://a:1' },
      /^--advertise: .* expected https:\/\/$/,
    ],
  ] as const) {
    it(`refuses ${title}`, () => {
      expect(complaintOf({ ...nothing, flags }, undefined))
        .to.match(complaint)
        .and.not.include('\n');
    });
  }

  for (const host of ['0.0.0.0', '::']) {
    it(`refuses to tell other nodes that it is at ${host}`, () => {
      expect(complaintOf({ ...nothing, flags: { host, insecure: true } }, undefined)).to.match(
        /^advertise: host .* set advertise/,
      );
      expect(complaintOf({ ...nothing, flags: { host, tokenFile: 'tokens' } }, undefined)).to.match(
        /^advertise: host .* set advertise/,
      );
      const flags = { host, insecure: true, advertise: 'http://10.0.0.1:4455' };
      expect(composeConfig({ ...nothing, flags }, undefined).values.host).to.equal(host);
    });
  }

  it('accepts firstPrimary only as one of the peers, and without follow', () => {
    const [firstPrimary, other] = ['http://a:4455', 'http://b:4455'];
    const load = (flags: object) => () =>
      composeConfig({ ...nothing, flags: { firstPrimary, ...flags } }, undefined);
    expect(load({ peers: [firstPrimary, other] })().values).to.include({ firstPrimary });
    expect(load({ peers: [other] })).to.throw('http://a:4455 is not one of the peers');
    expect(load({ peers: [firstPrimary], follow: other })).to.throw('remove follow');
  });

  it('accepts one file for all nodes, in which the first node follows itself', () => {
    const follow = 'http://127.0.0.1:4455';
    expect(composeConfig({ ...nothing, flags: { follow, newCluster: true } }, undefined).values).to.include({
      follow,
      newCluster: true,
    });
  });

  for (const [host, expected] of [
    ['127.0.0.1', true],
    ['127.1.2.3', true],
    ['localhost', true],
    ['::1', true],
    ['::', false],
    ['127.example.org', false],
    ['10.0.0.1', false],
  ] as const) {
    it(`says that ${host} is ${expected ? '' : 'not '}loopback`, () => {
      expect(isLoopback(host)).to.equal(expected);
    });
  }

  describe('from a file', () => {
    let directory: string;
    before(async () => {
      directory = await mkdtemp(join(tmpdir(), 'shiplog-config-'));
    });
    after(() => rm(directory, { recursive: true }));

    it('is read with and without a byte order mark', async () => {
      for (const mark of ['', '\uFEFF']) {
        const file = join(directory, 'node.json');
        await writeFile(file, `${mark}{"port": 77}`);
        expect((await loadConfig(new RealDisk(), { ...nothing, file })).values.port).to.equal(77);
      }
    });

    it('is refused in another encoding than UTF-8, with the place', async () => {
      const file = join(directory, 'latin1.json');
      const text = '{"port": 6316,\n "dataDir": "Zürich"}';
      for (const [content, message] of [
        [
          Buffer.from(text, 'latin1'),
          `${file} is not UTF-8 text at line 2 (byte 29 of the file): save it as UTF-8`,
        ],
        [Buffer.from(text, 'utf16le'), `${file} is UTF-16 text: save it as UTF-8`],
        [Buffer.from(`\uFEFF${text}`, 'utf16le'), `${file} is UTF-16 text: save it as UTF-8`],
        [Buffer.from(`\uFEFF${text}`, 'utf16le').swap16(), `${file} is UTF-16 text: save it as UTF-8`],
      ] as const) {
        await writeFile(file, content);
        expect(await rejectionOf(loadConfig(new RealDisk(), { ...nothing, file }))).to.include({
          code: 'bad-config',
          message,
        });
      }
    });

    it('is read from a pipe, which can be read only once', async () => {
      const file = join(directory, 'pipe');
      execFileSync('mkfifo', [file]);
      const [loaded] = await Promise.all([
        loadConfig(new RealDisk(), { ...nothing, file }),
        writeFile(file, '{"port": 77}'),
      ]);
      expect(loaded.values.port).to.equal(77);
      const disk = new RealDisk();
      disk.readAll = () => expect.fail('the pipe was read again');
      const readings: Reading[] = [];
      const watch = new FileReloader({
        clock: new RealClock(),
        disk,
        file,
        onReading: (reading) => readings.push(reading),
      });
      await new Promise((resolve) => setTimeout(resolve, 300));
      await watch.close();
      expect(readings).to.deep.equal([]);
    });

    it('is refused where it is far too long', async () => {
      const message = await rejectionOf(loadConfig(new RealDisk(), { ...nothing, file: '/dev/zero' }));
      expect(message).to.include({
        message: '/dev/zero is longer than 16 MiB: expected a configuration file',
      });
    });

    it('names a file that is missing', async () => {
      const file = join(directory, 'missing.json');
      const error = await loadConfig(new RealDisk(), { ...nothing, file }).then(
        () => undefined,
        (error: unknown) => error,
      );
      expect(error).to.be.instanceOf(ShiplogError).with.property('message').that.includes(file);
    });
  });

  for (const name of ['default', 'primary', 'replica']) {
    it(`takes the example config/${name}.json`, async () => {
      const file = join(import.meta.dirname, `../../config/${name}.json`);
      expect((await loadConfig(new RealDisk(), { ...nothing, file })).values.port).to.equal(4455);
    });
  }

  it('has the defaults in config/default.json', async () => {
    const file = join(import.meta.dirname, '../../config/default.json');
    const { values } = await loadConfig(new RealDisk(), { ...nothing, file });
    expect(values).to.deep.equal(composeConfig(nothing, undefined).values);
  });
});

function complaintOf(input: ConfigInput, file: string | undefined): string {
  try {
    composeConfig(input, file);
  } catch (error) {
    expect(error)
      .to.be.instanceOf(ShiplogError)
      .with.property('code')
      .that.is.oneOf(['bad-config', 'bad-flag']);
    return (error as ShiplogError).message;
  }
  throw new Error('expected a complaint');
}
