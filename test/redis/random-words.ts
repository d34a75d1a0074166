/** The parts of random commands. */
import * as fc from 'fast-check';

type Word = fc.Arbitrary<string | readonly string[]>;

export const KEYS = ['a', 'b', '', '\xc3\xa4/ ?%\0\n', '\xff\xfe', 'long'.repeat(300), '~shiplog-long/x'];

export const of = (...words: string[]): fc.Arbitrary<string> => fc.constantFrom(...words);
export const some = (word: Word): Word => fc.array(word, { maxLength: 3 }).map((words) => words.flat());
export const all = (...words: Word[]): fc.Arbitrary<string[]> =>
  fc.tuple(...words).map((parts) => parts.flat());

export const key = fc.oneof(of('a', 'b'), of(...KEYS));
export const value = of(
  '0',
  '1',
  '-7',
  '41',
  '',
  'text',
  '01',
  '+1',
  ' 1',
  '1.5',
  '\xff\r\n\0',
  '9223372036854775807',
  '-9223372036854775808',
);
