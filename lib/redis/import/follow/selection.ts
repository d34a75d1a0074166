import { Glob } from '../../evaluator/commands/glob.ts';
import { type Bytes, bytesOfText } from '../../evaluator/resp/reply.ts';

/** The keys of Redis that a live import copies. */
export class Selection {
  /** All selected names begin with this text. */
  readonly prefix: string;
  /** True if all names with that prefix are selected. */
  readonly isWholePrefix: boolean;
  readonly #glob: Glob;

  /** @param pattern has the syntax of SCAN's MATCH. */
  constructor(pattern: string) {
    // A much longer prefix would be no valid key.
    const literal = /^(?:[^*?[\\]|\\.){0,200}/su.exec(pattern)![0];
    this.prefix = literal.replaceAll(/\\(.)/gsu, '$1');
    this.isWholePrefix = /^\*+$/.test(pattern.slice(literal.length));
    this.#glob = new Glob(bytesOfText(pattern));
  }

  get isAll(): boolean {
    return this.isWholePrefix && this.prefix === '';
  }

  has(name: Bytes): boolean {
    return this.#glob.matches(name);
  }
}
