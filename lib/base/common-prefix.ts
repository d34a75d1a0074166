/** Returns the prefix of two keys. It ends between characters, and before a NUL, which no argument of a command can hold. */
export function commonPrefix(one: string, other: string): string {
  let prefix = '';
  for (const character of one) {
    if (character === '\0' || !other.startsWith(character, prefix.length)) break;
    prefix += character;
  }
  return prefix;
}
