/** The README's table of speed repeats figures that `npm run bench` writes into docs/reference. */
import { readFileSync } from 'node:fs';
import { expect } from 'chai';

/** A row of a Markdown table, with its cells by the names of their columns. */
type Row = Readonly<Record<string, string>>;

const README = readFileSync(new URL('../../../README.md', import.meta.url), 'utf8');
const BENCHMARKS = ['benchmarks', 'benchmarks-redis']
  .map((page) => readFileSync(new URL(`../../../docs/reference/${page}.md`, import.meta.url), 'utf8'))
  .join('');

const PAIR = 'A pair as it is deployed';
const STORES = ['Shiplog', 'gateway', 'etcd', 'Webdis', 'Valkey', 'PostgreSQL'];

/** The rates in the order of `STORES`. A store that was not measured has none. */
type Rates = readonly (string | undefined)[];

/** For each load in the README, finds the measured rates. */
const SOURCES: Readonly<Record<string, (clients: string) => Rates>> = {
  reads: (clients) => requestRates(PAIR, clients, 'reader'),
  'reads, TLS': (clients) => requestRates('With TLS', clients, 'reader'),
  'reads, a million keys': (clients) => requestRates('A large store', clients, 'reader'),
  writes: (clients) => requestRates(PAIR, clients, 'writer'),
  'writes, TLS': (clients) => requestRates('With TLS', clients, 'writer'),
  'writes, a million keys': (clients) => requestRates('A large store', clients, 'writer'),
  'writes, slow disk': (clients) => requestRates('On a slower disk', clients, 'writer'),
  'BullMQ jobs': (clients) => jobRates('BullMQ', clients),
};

describe("the README's table of speed", () => {
  it('has the figures of the benchmarks, rounded to two significant digits', () => {
    const rows = firstTable(README, 'How fast it is');
    expect(Object.keys(rows[0]!).slice(2)).to.deep.equal(STORES);
    const shown = rows.map((row) => Object.values(row));
    expect(new Set(shown.map(([load]) => load))).to.deep.equal(new Set(Object.keys(SOURCES)));
    const measured = shown.map(([load, clients]) => [
      load!,
      clients!,
      ...SOURCES[load!]!(clients!).map(rounded),
    ]);
    expect(asMarkdown(shown)).to.equal(asMarkdown(measured));
  });
});

function requestRates(heading: string, clients: string, role: 'reader' | 'writer'): Rates {
  const rows = firstTable(BENCHMARKS, heading);
  const load = `${clients} ${role}${clients === '1' ? '' : 's'}`;
  return STORES.map((store) => rows.find((row) => row['']!.startsWith(`${load}: ${store}`))?.['requests/s']);
}

function jobRates(library: string, senders: string): Rates {
  const rows = firstTable(BENCHMARKS, 'Job libraries');
  const row = rows.find((each) => each['library'] === library && each['senders'] === senders);
  return STORES.map((store) => row?.[store === 'gateway' ? 'jobs/s' : store]);
}

function firstTable(document: string, heading: string): readonly Row[] {
  const afterHeading = document.split(`# ${heading}\n`)[1] ?? '';
  const table = /(^\|.*\n)+/m.exec(afterHeading)?.[0] ?? expect.fail(`no table under "${heading}"`);
  const [columns, , ...rows] = table.trim().split('\n').map(cellsOf);
  return rows.map((cells) => Object.fromEntries(cells.map((cell, index) => [columns![index]!, cell])));
}

function cellsOf(line: string): readonly string[] {
  return line.split(/ *\| */).slice(1, -1);
}

function rounded(figure: string | undefined): string {
  if (figure === undefined) return '–';
  return Number(figure.replaceAll(',', '')).toLocaleString('en-US', { maximumSignificantDigits: 2 });
}

/** A failure then shows lines that can be pasted into the README. */
function asMarkdown(rows: readonly (readonly string[])[]): string {
  return rows.map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}
