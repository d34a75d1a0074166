/** The check that the tests apply to the report of every row. */
import { expect } from 'chai';
import type { RowReport } from './row.ts';

/** Expects findings, each of `parts` somewhere in the report, and no figure that failed to compute. */
export function expectReport({ findings, text }: RowReport, ...parts: readonly string[]): void {
  expect(findings).to.not.be.empty;
  const all = JSON.stringify(findings) + text;
  for (const part of parts) expect(all).to.contain(part);
  expect(all).to.not.match(/NaN|Infinity|undefined/);
}
