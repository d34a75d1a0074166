import { expect } from 'chai';
import { execFileSync } from 'node:child_process';
import { readdirSync } from 'node:fs';
import type { Socket } from 'node:net';
import { readDescriptorLimit } from '../../../lib/env/disk/descriptor-limit.ts';
import {
  ConnectionCaps,
  isWithinDescriptorCap,
  originOf,
} from '../../../lib/http/connection/connection-caps.ts';
import { type LogFields, SILENT_LOGGER } from '../../../lib/env/observe/logger.ts';
import { FakeClock } from '../../support/fake-clock.ts';
import { requires } from '../../support/requires.ts';
import type { RawClient } from '../raw-client.ts';
import { TestServer } from '../test-server.ts';

describe('refused connections', () => {
  it('are all counted, and logged now and then, each reason for itself', async () => {
    const clock = new FakeClock();
    const lines: { readonly message: string; readonly fields: LogFields | undefined }[] = [];
    const refused = new ConnectionCaps(
      {
        clock,
        logger: { ...SILENT_LOGGER, warn: (message, fields) => void lines.push({ message, fields }) },
      },
      1,
    );
    for (let second = 0; second < 70; second += 1) {
      refused.refuse('descriptors', { descriptorLimit: 128 });
      await clock.advance(1_000);
    }
    refused.refuse('address', { address: '10.0.0.1' });
    expect(refused.refusedCount).to.equal(71);
    expect(lines.map(({ fields }) => fields)).to.deep.equal([
      { descriptorLimit: 128, refusedSinceStart: 1 },
      { descriptorLimit: 128, refusedSinceStart: 61 },
      { address: '10.0.0.1', refusedSinceStart: 71 },
    ]);
    expect(lines[0]!.message).to.match(/no file descriptors .* raise the limit \(ulimit -n, LimitNOFILE=\)/);
  });

  it('are those for which the process has no file descriptors, too', async function () {
    requires(this, 'prlimit');
    const usual = readDescriptorLimit()!;
    const limitTo = (count: number): unknown =>
      execFileSync('prlimit', ['--pid', String(process.pid), `--nofile=${count}:`]);
    const clients: RawClient[] = [];
    let server: TestServer | undefined;
    limitTo(readdirSync('/proc/self/fd').length + 100);
    try {
      server = await TestServer.start();
      // Both ends are in this process.
      let served = 0;
      for (let index = 0; index < 48; index += 1) {
        const client = await server.open();
        clients.push(client);
        await client.send('GET /get/a HTTP/1.1\r\nHost: localhost\r\n\r\n').catch(() => {});
        if ((await client.answer().catch(() => undefined)) !== undefined) served += 1;
      }
      expect(served).to.be.within(10, 47);
      expect(server.listener.counts.refusedConnections).to.equal(48 - served);
    } finally {
      // First, since prlimit needs some descriptors itself.
      for (const client of clients) client.close();
      await server?.stop();
      limitTo(usual);
    }
  });
});

describe('isWithinDescriptorCap', () => {
  const numbered = (fd: number): Socket => ({ _handle: { fd } }) as unknown as Socket;

  it('keeps 64 descriptors from connections, or an eighth of a low limit', () => {
    for (const [limit, admitted] of [
      [1_024, 960],
      [128, 112],
      [60, 52],
    ] as const) {
      expect(isWithinDescriptorCap(numbered(admitted - 1), limit), `${limit}`).to.equal(true);
      expect(isWithinDescriptorCap(numbered(admitted), limit), `${limit}`).to.equal(false);
    }
  });

  it('admits all where the system names no limit, or no number', () => {
    expect(isWithinDescriptorCap(numbered(100_000), undefined)).to.equal(true);
    expect(isWithinDescriptorCap({ _handle: null } as unknown as Socket, 128)).to.equal(true);
  });
});

describe('the origin of a connection', () => {
  const origins: readonly (readonly [address: string, origin: string])[] = [
    ['10.0.0.1', '10.0.0.1'],
    ['::ffff:10.0.0.1', '10.0.0.1'],
    ['2001:db8:1:2:3:4:5:6', '2001:db8:1:2'],
    ['2001:db8:1:2::6', '2001:db8:1:2'],
    ['2001:db8::6', '2001:db8:0:0'],
    ['2001:db8::3:4:5:6', '2001:db8:0:0'],
    ['::1', '0:0:0:0'],
    ['fe80::1%eth0', 'fe80:0:0:0'],
    ['1::2:3:4:5:6:7', '1:0:2:3'],
  ];
  for (const [address, origin] of origins) {
    it(`is ${origin} for ${address}`, () => expect(originOf(address)).to.equal(origin));
  }
});
