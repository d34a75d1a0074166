import { expect } from 'chai';

import { KIB } from '../../../lib/base/limits.ts';
import { textOf } from '../../../lib/protocol/operation-codec.ts';
import type { Position } from '../../../lib/protocol/position.ts';
import { AnswerBuffer, type Outlet } from '../../../lib/http/answer/answer-buffer.ts';
import {
  type DataAnswer,
  FOUND,
  NOT_MODIFIED,
  NO_BODY,
  UsualAnswer,
  missingAnswer,
  putAnswer,
  withHeader,
  writtenAnswer,
} from '../../../lib/http/answer/data-answer.ts';
import { rangeOf } from '../../../lib/http/answer/json-value.ts';
import { headOf } from '../../../lib/http/answer/problem.ts';

const ENDING =
  '\r\nDate: Thu, 01 Jan 1970 00:00:00 GMT\r\nConnection: keep-alive\r\nKeep-Alive: timeout=75\r\n\r\n';

class Recorder implements Outlet {
  readonly writes: string[] = [];

  write(bytes: Buffer, start: number, end: number): void {
    this.writes.push(bytes.toString('utf8', start, end));
  }
}

describe('AnswerBuffer', () => {
  let buffer: AnswerBuffer;

  beforeEach(() => {
    buffer = new AnswerBuffer(75_000);
    buffer.setDate(999);
  });

  it('writes the headers that an answer names, whatever its numbers and epochs', () => {
    for (const lsn of [0, 9, 10, 99, 100, 12_345, 2 ** 31, 999_999_999_999_999]) {
      const [visible, older] = [{ epochNumber: 12, epochTag: 'c04d', lsn }, at(lsn)];
      const answers = [
        new UsualAnswer(FOUND.text, visible, older, rangeOf('žluť')),
        new UsualAnswer(FOUND.json, visible, visible, rangeOf('""'), undefined, 1_700_000_000_000),
        new UsualAnswer(NOT_MODIFIED.json, visible, older, NO_BODY),
        missingAnswer(rangeOf('k'), visible),
        putAnswer(visible),
        writtenAnswer({ position: null, ack: 'memory' }, true, visible),
        writtenAnswer({ position: older, ack: 2 }, false, visible),
        withHeader(putAnswer(visible), 'Shiplog-Step', 'alone'),
      ];
      const outlet = new Recorder();
      for (const answer of answers) buffer.add(outlet, answer, true, false);
      buffer.flush();
      expect(outlet.writes).to.deep.equal([answers.map(textFor).join('')]);
    }
  });

  it('sends on flush, with the date that was set', () => {
    const outlet = new Recorder();
    buffer.add(outlet, found('one'), true, false);
    expect(outlet.writes).to.deep.equal([]);
    buffer.flush();
    expect(outlet.writes).to.deep.equal([textFor(found('one'))]);
    buffer.setDate(1_000);
    buffer.add(outlet, found('two'), false, true);
    buffer.flush();
    expect(outlet.writes[1]).to.equal(
      `${headOf(found('two'))}\r\nDate: Thu, 01 Jan 1970 00:00:01 GMT\r\nConnection: close\r\n\r\n`,
    );
  });

  it('gives each connection its own answers in their order, however large heads and bodies are', () => {
    const outlets = [new Recorder(), new Recorder(), new Recorder()];
    const expected = ['', '', ''];
    const sizes = [0, 1, 300, 32 * KIB - 700, 64 * KIB - 300, 64 * KIB - 1, 64 * KIB, 300 * KIB];
    for (const [index, [headBytes, bodyBytes]] of sizes
      .flatMap((head) => sizes.map((body) => [head, body] as const))
      .entries()) {
      const plain = found(String(index % 10).repeat(bodyBytes));
      const answer = headBytes === 0 ? plain : withHeader(plain, 'Link', 'l'.repeat(headBytes));
      buffer.add(outlets[index % 3]!, answer, true, false);
      expected[index % 3] += textFor(answer);
      answer.body.bytes.fill('!');
    }
    buffer.flush();
    expect(outlets.map(({ writes }, index) => writes.join('') === expected[index])).to.deep.equal([
      true,
      true,
      true,
    ]);
  });
});

function at(lsn: number): Position {
  return { epochNumber: 1, epochTag: '00ff', lsn };
}

function found(value: string): DataAnswer {
  return new UsualAnswer(FOUND.text, at(7), at(3), rangeOf(value));
}

function textFor(answer: DataAnswer): string {
  return headOf(answer) + ENDING + textOf(answer.body);
}
