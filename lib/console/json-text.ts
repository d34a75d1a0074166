/**
 * Changes the white space of JSON text, and nothing else. `JSON.stringify(JSON.parse(text))` would round large
 * numbers, reorder numeric names and drop repeated ones.
 */

/** Matches a string, a punctuation mark, or a literal such as a number. */
export const JSON_TOKEN = /"(?:[^"\\\n]|\\.)*"|[{}[\],:]|[^\s{}[\],:"]+/g;

/** Deeper levels are not indented further, so that a deeply nested value cannot grow without bounds. */
const DEPTH_MAX = 20;

/** Returns whether the text is a JSON object or array. */
export function isJsonDocument(text: string): boolean {
  if (!/^\s*[{[]/.test(text)) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Removes the white space between the tokens of a JSON document. */
export function compactJson(text: string): string {
  return text.match(JSON_TOKEN)!.join('');
}

/** Puts each member of a JSON document on its own line. */
export function indentJson(text: string): string {
  const tokens = text.match(JSON_TOKEN)!;
  let depth = 0;
  let indented = '';
  for (const [index, token] of tokens.entries()) {
    const previous = tokens[index - 1];
    const isFirstMember = previous === '{' || previous === '[';
    const isEnd = token === '}' || token === ']';
    if (isFirstMember) depth += 1;
    if (isEnd) depth -= 1;
    // An empty object or array stays on one line.
    if (previous === ',' || isFirstMember !== isEnd) {
      indented += `\n${'  '.repeat(Math.min(depth, DEPTH_MAX))}`;
    }
    indented += token === ':' ? ': ' : token;
  }
  return indented;
}
