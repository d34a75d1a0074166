/**
 * A name longer than this gets no "did you mean" suggestion. Such a name is not a typo, and comparing it is
 * slow.
 */
const NAME_LENGTH_MAX = 64;

/**
 * Returns a hint to append to an error about an unknown name, such as `; did you mean port?`. Returns an
 * empty string if no known name is similar.
 */
export function didYouMean(given: string, known: readonly string[]): string {
  if (given.length > NAME_LENGTH_MAX) return '';
  const plain = (name: string): string => name.toLowerCase().replaceAll(/[-_]/g, '');
  const [nearest] = known
    .map((name) => ({ name, distance: editDistance(plain(given), plain(name)) }))
    .toSorted((left, right) => left.distance - right.distance);
  const isNear =
    nearest !== undefined && nearest.distance <= Math.max(1, Math.floor(plain(given).length / 3));
  return isNear ? `; did you mean ${nearest.name}?` : '';
}

/**
 * Counts the insertions, deletions, replacements and adjacent swaps that turn one string into the other.
 * The package leven counts a swap twice, and is an ES module, which Jest can't load for `shiplog/node`.
 */
function editDistance(from: string, to: string): number {
  const rows: number[][] = [Array.from({ length: to.length + 1 }, (_, column) => column)];
  for (let row = 1; row <= from.length; row += 1) {
    const current = [row];
    for (let column = 1; column <= to.length; column += 1) {
      const replaced = rows[row - 1]![column - 1]! + (from[row - 1] === to[column - 1] ? 0 : 1);
      const isSwap =
        row > 1 && column > 1 && from[row - 1] === to[column - 2] && from[row - 2] === to[column - 1];
      const swapped = isSwap ? rows[row - 2]![column - 2]! + 1 : Infinity;
      current.push(Math.min(replaced, swapped, rows[row - 1]![column]! + 1, current[column - 1]! + 1));
    }
    rows.push(current);
  }
  return rows[from.length]![to.length]!;
}
