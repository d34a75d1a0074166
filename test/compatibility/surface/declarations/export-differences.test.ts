import { expect } from 'chai';
import type { Project } from 'typescript/unstable/sync';
import { Compiler } from './compiler.ts';
import { exportDifferences } from './export-differences.ts';

/** A change replaces one text in `DECLARATIONS`. A breaking change names the difference that it causes. */
type Change = readonly [title: string, from: string, to: string, difference?: string];

const DECLARATIONS = `
  export declare namespace shiplog { export { Client }; export type { Row }; }
  interface Options { ttl?: string; }
  interface Row { value: string; code: 'bad-request' | 'not-found'; role: 'primary' | 'replica'; }
  declare class Client {
    #private;
    get(key: string | number, options?: Options): Promise<Row | undefined>;
    watch(listener: (lsn: number) => void): Client;
    deleteKeys(): AsyncGenerator<number, void>;
  }
  export {};`;

const CHANGES: readonly Change[] = [
  ['a new method', '#private;', '#private; now(): number;'],
  ['a new member of a result', 'value: string;', 'value: string; size: number;'],
  ['a new optional option', 'ttl?: string;', 'ttl?: string; ack?: number;'],
  ['a new error code', "'not-found'", "'not-found' | 'too-large'"],
  ['a wider parameter', 'string | number', 'string | number | Uint8Array'],
  ['a new type parameter with a default', 'Row { value: string', 'Row<Value = string> { value: Value'],
  ['objects in place of counts', '<number,', '<{ deleted: number },', 'Client.deleteKeys: an output'],
  ['a removed export', 'export type { Row };', '', 'shiplog.Row: it is gone'],
  ['a class that became a type', 'export { Client', 'export type { Client', 'no longer a value'],
  ['a private constructor', '#private;', '#private; private constructor();', 'no longer be called'],
  ['a renamed method', 'watch(', 'follow(', 'Client.watch: it is gone'],
  ['a narrower parameter of a method', 'string | number', 'string', 'Client.get: an input'],
  ['a parameter that became required', 'options?', 'options', 'Client.get: a call lacks an argument'],
  ['a removed parameter', ', options?: Options', '', 'Client.get: a parameter is gone'],
  ['a wider argument for a callback', 'lsn: number', 'lsn: number | null', 'Client.watch: an output'],
  ['a removed optional option', 'ttl?: string;', '', 'Options.ttl: it is gone'],
  ['a new required option', 'ttl?: string;', 'ttl?: string; ack: number;', 'Options.ack: it is new'],
  ['a result that became optional', 'value:', 'value?:', 'Row.value: it became optional'],
  ['a removed error code', " | 'not-found'", '', "Row.code: 'not-found' is gone"],
  ['a new alternative in a result', "'replica'", "'replica' | 'witness'", 'Row.role: an output'],
];

describe('exportDifferences (slow)', () => {
  let compiler: Compiler;
  let project: Project;
  let old: string;
  let broken: string;
  let changed: string[];

  before(() => {
    compiler = new Compiler();
    old = compiler.write('old.d.ts', DECLARATIONS);
    broken = compiler.write('broken.d.ts', DECLARATIONS.replace('Promise', 'Missing'));
    changed = CHANGES.map(([, from, to], at) => compiler.write(`${at}.d.ts`, DECLARATIONS.replace(from, to)));
    project = compiler.open([old, broken, ...changed]);
  });
  after(() => compiler[Symbol.dispose]());

  for (const [at, [title, from, , difference]] of CHANGES.entries()) {
    it(`${difference === undefined ? 'accepts' : 'reports'} ${title}`, () => {
      expect(DECLARATIONS).to.include(from);
      const found = exportDifferences(project, { old, today: changed[at]! });
      if (difference === undefined) expect(found).to.deep.equal([]);
      else expect(found.join('\n')).to.include(difference);
    });
  }

  it('refuses declarations that do not compile', () => {
    expect(() => exportDifferences(project, { old, today: broken })).to.throw("Cannot find name 'Missing'");
  });
});
