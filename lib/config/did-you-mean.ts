import leven from 'leven';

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
    .map((name) => ({ name, distance: leven(plain(given), plain(name)) }))
    .toSorted((left, right) => left.distance - right.distance);
  // Two swapped letters have a distance of 2.
  const isNear =
    nearest !== undefined && nearest.distance <= Math.max(2, Math.floor(plain(given).length / 3));
  return isNear ? `; did you mean ${nearest.name}?` : '';
}
