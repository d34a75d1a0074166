import { expect } from 'chai';
import { join } from 'node:path';

import { at } from '../../histories/small-records.ts';
import { decodeLog, foldLog } from '../../../support/second-decoder.ts';
import { compareLogs, logDirectoryOf } from './final-check.ts';
import type { Reading } from './history-check.ts';

describe('comparison of logs', () => {
  const nodeOf = (name: string) => ({
    name,
    dataDirectory: join(import.meta.dirname, '../../../fixtures/v0.31', name),
  });
  const [former, promoted] = [nodeOf('failover/former'), nodeOf('failover/promoted')];
  const { frames } = decodeLog(logDirectoryOf(former.dataDirectory));
  const table = foldLog(frames);
  const keys = frames.flatMap(({ operations }) =>
    operations.flatMap((each) => (each.kind === 'put' ? each.key : [])),
  );
  const readings = [...new Set(keys)].map((key): Reading => ({
    key,
    value: table.get(key)?.value ?? null,
    position: null,
  }));
  const kindsOf = (shown: readonly Reading[]): readonly string[] =>
    compareLogs([former, promoted], shown).map(({ kind }) => kind);

  it('finds a value, a position and a key that the logs do not explain', () => {
    const [first, ...others] = readings;
    expect(kindsOf(readings)).to.deep.equal([]);
    expect(kindsOf([{ ...first!, value: 'other' }, ...others])).to.deep.equal(['different']);
    expect(kindsOf([{ ...first!, position: at('1.aaaa-999') }, ...others])).to.deep.equal(['different']);
    expect(kindsOf([{ ...first!, key: 'in no log' }, ...readings])).to.deep.equal(['different']);
    expect(kindsOf(others)).to.deep.equal(['phantom']);
  });

  it('finds logs that differ', () => {
    expect(JSON.stringify(compareLogs([former, nodeOf('stopped')], readings))).to.include('is not that of');
  });

  it('refuses logs that begin late, if it needs a whole one', () => {
    expect(() => compareLogs([promoted, promoted], [], { needsWholeLog: true })).to.throw('LSN 1');
  });
});
