import { expect } from 'chai';
import { differences } from './differences.ts';
import { jsonFacts } from './facts/json-facts.ts';
import { metricFacts } from './facts/metric-facts.ts';
import { type Schema, type SchemaUse, schemaFacts } from './facts/schema-facts.ts';

describe('the differences between two surfaces', () => {
  const optional: Schema = { properties: { key: { type: 'string' } } };
  const required: Schema = { ...optional, required: ['key'] };

  it('leave out an addition, even one with required members', () => {
    expect(ofSchemas('input', {}, { properties: { added: required } })).to.deep.equal([]);
  });

  it('name a lost member once', () => {
    expect(ofSchemas('output', required, {})).to.deep.equal(['lost: body.key']);
  });

  it('include an input that becomes required, but not one that becomes optional', () => {
    expect(ofSchemas('input', optional, required)).to.deep.equal(['new: body requires member key']);
    expect(ofSchemas('input', required, optional)).to.deep.equal([]);
  });

  it('include an output that becomes optional, but not one that becomes required', () => {
    expect(ofSchemas('output', required, optional)).to.deep.equal(['lost: body.key is always present']);
    expect(ofSchemas('output', optional, required)).to.deep.equal([]);
  });

  it('include a lost value of an enum', () => {
    expect(ofSchemas('input', { enum: ['a', 'b'] }, { enum: ['a', 'c'] })).to.deep.equal([
      'lost: body may be "b"',
    ]);
  });

  it('include a tighter bound, but not a looser one', () => {
    expect(ofSchemas('input', { minimum: 1, maximum: 9 }, { minimum: 0, maximum: 8 })).to.deep.equal([
      'new: body requires maximum 8',
    ]);
  });

  it('include a JSON field that is gone or has another type, but not one that is null', () => {
    const before = [...jsonFacts('du', '{"a":1,"b":null,"c":1,"d":null}')];
    const now = [...jsonFacts('du', '{"a":"1","c":null,"d":1}')];
    expect(differences(before, now)).to.deep.equal(['lost: du: $.a was number', 'lost: du: $.b was null']);
  });

  it('include the changed type and label of a metric', () => {
    const before = [...metricFacts('# TYPE lag gauge\nlag{node="a"} 1')];
    const now = [...metricFacts('# TYPE lag counter\nlag{name="a"} 1')];
    expect(differences(before, now)).to.deep.equal(['lost: lag is a gauge', 'lost: lag has label node']);
  });
});

function ofSchemas(direction: SchemaUse['direction'], before: Schema, now: Schema): string[] {
  const facts = (schema: Schema) => [
    ...schemaFacts('body', schema, { direction, named: {}, visited: new Set() }),
  ];
  return differences(facts(before), facts(now));
}
