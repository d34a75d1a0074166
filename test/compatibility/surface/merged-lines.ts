/**
 * Merges the texts of several releases, so that a line is stored once for all consecutive releases that have
 * it. A merged line begins with the first and the last of those releases. The last one is left out while the
 * newest release has the line, so a new release changes only the lines in which it differs.
 *
 *   0.4.0.. shiplog get --json
 *   0.18.0..0.25.0 a fact that later releases lack
 */
import { diffArrays } from 'diff';

const MERGED_LINE = /^(?<first>\S+?)\.\.(?<last>\S*) (?<text>.*)$/s;
const VERSION_ORDER = new Intl.Collator('en', { numeric: true });

export interface ReleaseText {
  readonly version: string;
  readonly lines: readonly string[];
}

interface MergedLine {
  readonly text: string;
  readonly first: string;
  last?: string;
}

/** @param releases oldest first. */
export function mergeLines(releases: readonly ReleaseText[]): string[] {
  let merged: MergedLine[] = [];
  for (const [index, release] of releases.entries()) {
    merged = withRelease(merged, release, releases[index - 1]?.version);
  }
  return merged.map(({ first, last = '', text }) => `${first}..${last} ${text}`);
}

/** Returns the lines of one release, in their original order. */
export function linesOfRelease(merged: readonly string[], version: string): string[] {
  return merged.flatMap((line) => {
    const groups = MERGED_LINE.exec(line)?.groups as Required<MergedLine> | undefined;
    if (groups === undefined) throw new Error(`expected "FIRST..[LAST] text" in a record, found: ${line}`);
    const { first, last, text } = groups;
    const isIncluded = compareVersions(first, version) <= 0 && compareVersions(version, last || version) <= 0;
    return isIncluded ? [text] : [];
  });
}

export function compareVersions(one: string, other: string): number {
  return VERSION_ORDER.compare(one, other);
}

function withRelease(
  merged: readonly MergedLine[],
  { version, lines }: ReleaseText,
  previousVersion: string | undefined,
): MergedLine[] {
  const previous = merged.filter(({ last }) => last === undefined);
  const addedBefore = new Map<MergedLine | undefined, MergedLine[]>();
  let index = 0;
  for (const { added, removed, value } of diffArrays(
    previous.map(({ text }) => text),
    [...lines],
  )) {
    if (added) {
      addedBefore.set(
        previous[index],
        value.map((text) => ({ text, first: version })),
      );
      continue;
    }
    if (removed) for (const line of previous.slice(index, index + value.length)) line.last = previousVersion!;
    index += value.length;
  }
  // The key `undefined` has the lines that were added at the end.
  return [...merged, undefined].flatMap((line) => [
    ...(addedBefore.get(line) ?? []),
    ...(line ? [line] : []),
  ]);
}
