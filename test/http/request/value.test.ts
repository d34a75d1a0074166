import { expect } from 'chai';
import * as fc from 'fast-check';

import { type ErrorCode, isShiplogError } from '../../../lib/base/errors.ts';
import { MIB } from '../../../lib/base/limits.ts';
import { type BodyKind, type TextKind, bodyKindOf, decodeValue } from '../../../lib/http/request/value.ts';
import { ANY_CHARACTER } from '../../support/any-character.ts';

describe('the value in a body', () => {
  describe('kinds', () => {
    it('follow the content type', () => {
      expect(kind('application/json')).to.equal('json');
      expect(kind('Application/JSON; charset=UTF-8')).to.equal('json');
      expect(kind('application/x-www-form-urlencoded')).to.equal('form');
      expect(kind('text/plain')).to.equal('text');
      expect(kind('text/csv')).to.equal('text');
      expect(kind('application/ld+json')).to.equal('text');
      expect(kind('application/xml; charset=utf-8')).to.equal('text');
      expect(kind('application/octet-stream')).to.equal('bytes');
      expect(kind('nonsense')).to.equal('bytes');
      expect(bodyKindOf({})).to.equal('bytes');
    });

    it('refuse multipart, compression and other charsets', () => {
      const refused = [
        { 'content-type': 'multipart/form-data; boundary=x' },
        { 'content-type': 'text/plain; charset=iso-8859-1' },
        { 'content-type': 'application/json;charset="utf-16"' },
        { 'content-encoding': 'gzip' },
        { 'content-encoding': 'br', 'content-type': 'text/plain' },
      ];
      for (const headers of refused) {
        failure('unsupported-media-type', () => bodyKindOf(headers));
      }
      expect(
        failure('unsupported-media-type', () => bodyKindOf(refused[0]!)),
        'curl -F value=@FILE',
      ).to.match(/-T FILE for a file/);
      expect(bodyKindOf({ 'content-encoding': 'identity' })).to.equal('bytes');
    });
  });

  describe('as JSON', () => {
    it('is exactly one string', () => {
      expect(decode('json', ' "a\\u00e9\\n\\ud83d\\udea2" \n')).to.equal('aé\n🚢');
      expect(decode('json', '""')).to.equal('');
    });

    const cases: readonly (readonly [body: string, message: RegExp])[] = [
      ['', /not JSON: .*end of JSON input/],
      ['42', /a number/],
      ['null', /is null/],
      ['true', /a boolean/],
      ['["a"]', /an array/],
      ['{"a":1}', /an object.*Content-Type: text\/plain/],
      [`{"a":"${'x'.repeat(5_000)}"}`, /is an object.*Content-Type: text\/plain/],
      [' '.repeat(5_000), /white space/],
      ['x'.repeat(5_000), /not JSON: it begins with "x"/],
      [`"${'x'.repeat(5_000)}`, /not JSON: Unterminated string/],
      ['value', /not JSON: .*'v'.*-d '"value"'/],
      ['“value”', /not JSON: .*“.*straight double quotes/],
      ['"one" "two"', /not JSON: .*position 6/],
      ['"a\nb"', /control character .*position 2/],
      ['\ufeff"a"', /not JSON/],
    ];
    for (const [body, message] of cases) {
      it(`says what is wrong with ${JSON.stringify(body.slice(0, 20))}`, () => {
        expect(failure('bad-json', () => decode('json', body))).to.match(message);
      });
    }

    it('refuses lone surrogates, which no UTF-8 text can hold', () => {
      expect(failure('bad-utf8', () => decode('json', '"ab\\ud800"'))).to.match(/\\ud800 as character 2/);
      failure('bad-utf8', () => decode('json', '"\\udc00x"'));
      failure('bad-utf8', () => decode('json', '"\\ud800\\ud800\\udc00"'));
      failure('bad-utf8', () => decodeValue('json', Buffer.from([0x22, 0xed, 0xa0, 0x80, 0x22])));
    });

    it('gives back every string that was written as JSON', () => {
      fc.assert(
        fc.property(
          fc.string({ unit: ANY_CHARACTER }),
          (value) => decode('json', JSON.stringify(value)) === value,
        ),
      );
    });

    it('says something about every text that is no JSON string', () => {
      fc.assert(
        fc.property(
          fc.oneof(
            fc.string(),
            fc.string().map((text) => `"${text}"`),
            fc.json(),
          ),
          (body) => {
            try {
              return decode('json', body) === JSON.parse(body);
            } catch (error) {
              return isShiplogError(error, 'bad-json') && error.message.length > 20;
            }
          },
        ),
      );
    });
  });

  describe('as a form', () => {
    it('is the one field named value', () => {
      expect(decode('form', 'value=val1')).to.equal('val1');
      expect(decode('form', 'value=')).to.equal('');
      expect(decode('form', "value=a+b%26c%3Dd%C3%A9(*'!~)")).to.equal("a b&c=dé(*'!~)");
      expect(decode('form', 'value=c++')).to.equal('c  ');
    });

    it('is kept as it was typed where it has characters that no encoder leaves', () => {
      for (const typed of [
        '2024-03-05T10:00:00+01:00',
        '+49 30 1234',
        'c++ and c%',
        'aGk+aGk=',
        'a/b+c',
        'https://x.example/caf%C3%A9',
        'a+b\nc+d',
        'ž+1',
        '100% 🚢',
      ]) {
        expect(decode('form', `value=${typed}`)).to.equal(typed);
      }
    });

    it('is the body itself where that does not begin with value=', () => {
      for (const body of [
        'hello',
        'a=b&c=d',
        '100%+x',
        '',
        'one\ntwo\n',
        'c++',
        'https://x.example/caf%C3%A9',
        'name=a%20b\n',
      ]) {
        expect(decode('form', body)).to.equal(body);
      }
    });

    it('is the body itself also where that looks encoded', () => {
      const bodies = ['a%20b', 'a=b&c+d%20', 'Gr%C3%BC%C3%9Fe+%26+mehr', 'text=a%20b', 'a=1&b=%3F'];
      for (const body of bodies) expect(decode('form', body)).to.equal(body);
    });

    it('is refused where it may be a file that begins with value=', () => {
      for (const body of ['value=10\nname=a+b\n', 'value=10\r\n', 'value=\n']) {
        expect(failure('bad-form', () => decode('form', body))).to.match(
          /ends with a line end as a file does \(curl -T FILE.*Content-Type: text\/plain/,
        );
      }
    });

    it('points to --data-urlencode where there is a second field or a bad escape', () => {
      expect(failure('bad-form', () => decode('form', 'value=a&b'))).to.match(
        /& at position 7.*--data-urlencode/,
      );
      expect(failure('bad-form', () => decode('form', 'value=100%'))).to.match(
        /"%" at position 9.*--data-urlencode/,
      );
    });

    it('is UTF-8 after decoding', () => {
      failure('bad-utf8', () => decode('form', 'value=%ff'));
      failure('bad-utf8', () => decode('form', 'value=%ed%a0%80'));
    });

    it('gives back every value that was encoded as a form', () => {
      const values = fc.string({ unit: ANY_CHARACTER });
      fc.assert(
        fc.property(values, (value) => decode('form', String(new URLSearchParams({ value }))) === value),
      );
    });
  });

  describe('as text', () => {
    it('is exactly the body, a byte order mark included', () => {
      expect(decode('text', '\ufeffa\r\n\0')).to.equal('\ufeffa\r\n\0');
    });

    it('is refused unless it is UTF-8, with the way to store bytes', () => {
      expect(failure('bad-utf8', () => decodeValue('text', Buffer.from([0x61, 0xc3, 0x28])))).to.match(
        /not valid UTF-8.*application\/octet-stream/,
      );
    });
  });

  it('is refused above 16 MiB of UTF-8, however it was written (slow)', () => {
    expect(decodeValue('json', Buffer.from(`"${'\\u0001'.repeat(16 * MIB)}"`))).to.have.length(16 * MIB);
    expect(decodeValue('form', Buffer.from(`value=${'%01'.repeat(16 * MIB)}`))).to.have.length(16 * MIB);
    failure('value-too-large', () => decodeValue('form', Buffer.from(`value=${'%01'.repeat(16 * MIB + 1)}`)));
    expect(decodeValue('json', Buffer.from(`"${'x'.repeat(16 * MIB)}"`))).to.have.length(16 * MIB);
    failure('value-too-large', () => decodeValue('json', Buffer.from(`"${'x'.repeat(16 * MIB + 1)}"`)));
    failure('value-too-large', () => decodeValue('form', Buffer.from(`value=${'x'.repeat(16 * MIB + 1)}`)));
  });
});

function kind(contentType: string): BodyKind {
  return bodyKindOf({ 'content-type': contentType });
}

function decode(kind: TextKind, body: string): string {
  return decodeValue(kind, Buffer.from(body));
}

function failure(code: ErrorCode, act: () => unknown): string {
  try {
    act();
  } catch (error) {
    expect(isShiplogError(error, code), String(error)).to.equal(true);
    return (error as Error).message;
  }
  throw new Error(`nothing was refused, expected ${code}`);
}
