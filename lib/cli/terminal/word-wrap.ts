/** Breaks long lines of text at spaces. A shell command stays on one line, so that the user can copy it. */
import { columnsOf } from './text-width.ts';

/** Matches the name of a program, such as `curl`, that a message may tell the user to run. */
const PROGRAM = /(?:(?:bin\/)?shiplog|bin\/promote|npm|curl|[jy]q|iconv|etcdctl|[a-z]*cat) /;
/**
 * Matches a shell command that a message suggests, through to the end of the line. The command must come at
 * the start of a line, after a colon, or after the word "with". It may begin with a colour code.
 */
const COMMAND = new RegExp(`(?<=^ *|: |with )(?:\\$ |(?:\u001b\\[\\d+m)?${PROGRAM.source}).*`);
/** Matches a word and the spaces before it. Text in backticks counts as one word. */
const WORD = new RegExp(`( *)(${COMMAND.source}|(?:\`[^\`]*\`|[^ ])+)`, 'g');

/** Wraps each line at `width` columns and keeps its indentation. A word that is too long stays whole. */
export function wrapLines(text: string, width: number): string {
  return text
    .split('\n')
    .map((line) => wrapLine(line, width))
    .join('\n');
}

/** Like `wrapLines`, but first removes the line breaks inside sentences. Indented lines are not joined. */
export function wrapParagraphs(text: string, width: number): string {
  return wrapLines(text.replaceAll(/(?<=^\S.*[^.:\n])\n(?=\S)/gm, ' '), width);
}

function wrapLine(line: string, width: number): string {
  if (columnsOf(line) <= width) return line;
  const indent = /^ */.exec(line)![0];
  const lines: string[] = [];
  let current = '';
  for (const [, spaces = '', word = ''] of line.matchAll(WORD)) {
    if (current === '' || columnsOf(current + spaces + word) <= width) {
      current += spaces + word;
    } else {
      lines.push(current);
      current = indent + word;
    }
  }
  return [...lines, current].join('\n');
}
