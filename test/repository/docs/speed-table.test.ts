/** The README's table of speed repeats figures that `npm run bench` writes into docs/reference/benchmarks.md. */
import { readFileSync } from 'node:fs';
import { expect } from 'chai';

/** A row of a Markdown table, with its cells by the names of their columns. */
type Row = Readonly<Record<string, string>>;

const README = readFileSync(new URL('../../../README.md', import.meta.url), 'utf8');
const BENCHMARKS = readFileSync(new URL('../../../docs/reference/benchmarks.md', import.meta.url), 'utf8');

/** For each load in the README, finds the measured rates of Shiplog, Valkey and PostgreSQL. */
const SOURCES: Readonly<Record<string, (clients: string) => readonly string[]>> = {
  'HTTPS reads': (clients) => commandRates('GET', clients, 'HTTPS'),
  'HTTPS writes, quick disk': (clients) => writeRates('A pair as it is deployed', clients),
  'HTTPS writes, slow disk': (clients) => writeRates('On a slower disk', clients),
  'gateway GET': (clients) => commandRates('GET', clients, 'gateway'),
  'gateway SET': (clients) => commandRates('SET', clients, 'gateway'),
  'BullMQ jobs': (clients) => jobRates('BullMQ', clients),
};

describe("the README's table of speed", () => {
  it('has the figures of docs/reference/benchmarks.md, rounded to two significant digits', () => {
    const shown = firstTable(README, 'How fast it is').map((row) => Object.values(row));
    expect(new Set(shown.map(([load]) => load))).to.deep.equal(new Set(Object.keys(SOURCES)));
    const measured = shown.map(([load, clients]) => [
      load!,
      clients!,
      ...SOURCES[load!]!(clients!).map(rounded),
    ]);
    expect(asMarkdown(shown)).to.equal(asMarkdown(measured));
  });
});

function commandRates(command: string, clients: string, shiplogLabel: string): readonly string[] {
  const load = clients === '1' ? `a lone ${command}` : `${command} on ${clients} connections`;
  return requestRates('Redis gateway', load, shiplogLabel);
}

function writeRates(heading: string, clients: string): readonly string[] {
  return requestRates(heading, clients === '1' ? '1 writer' : `${clients} writers`, 'Shiplog with TLS');
}

function requestRates(heading: string, load: string, shiplogLabel: string): readonly string[] {
  const rows = firstTable(BENCHMARKS, heading);
  return [shiplogLabel, 'Valkey', 'PostgreSQL'].map((store) => {
    const row = rows.find((each) => each['']!.startsWith(`${load}: ${store}`));
    return row?.['requests/s'] ?? expect.fail(`"${heading}" has no rate for "${load}: ${store}"`);
  });
}

function jobRates(library: string, senders: string): readonly string[] {
  const rows = firstTable(BENCHMARKS, 'Job libraries');
  const row = rows.find((each) => each['library'] === library && each['senders'] === senders);
  return ['jobs/s', 'Valkey', 'PostgreSQL'].map(
    (column) => row?.[column] ?? expect.fail(`${library} with ${senders} senders has no "${column}"`),
  );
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

function rounded(figure: string): string {
  return Number(figure.replaceAll(',', '')).toLocaleString('en-US', { maximumSignificantDigits: 2 });
}

/** A failure then shows lines that can be pasted into the README. */
function asMarkdown(rows: readonly (readonly string[])[]): string {
  return rows.map((cells) => `| ${cells.join(' | ')} |`).join('\n');
}
