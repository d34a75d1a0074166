/**
 * Compares requests and answers with the OpenAPI description.
 *
 * The comparison is stricter than the description. Clients must tolerate new members and headers, but here one
 * that is not described is a fault, so that the description can't fall behind the node.
 */
import { Ajv2020 } from '@redocly/ajv/dist/2020.js';
import { expect } from 'chai';

import type { Content, Operation, Schema } from './description.ts';

export interface Message {
  readonly headers: Headers;
  readonly body: string;
}

/** The headers that carry a part of the API, and therefore have to be described. */
const API_HEADER = /^(shiplog-.*|etag|link|location|retry-after)$/;
/** A snapshot has these headers for the nodes that install it. */
const PEER_HEADER = /^shiplog-(cluster|epoch|chain)$/;

const FORMATS = {
  'date-time': /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d+)?(Z|[+-]\d\d:\d\d)$/,
  binary: true,
  int64: true,
} as const;
/** The linter has checked the schemas, and few documents are validated, so compiling is made cheap. */
const OPTIONS = { formats: FORMATS, validateSchema: false, code: { optimize: false } };
const forBodies = new Ajv2020({ ...OPTIONS, allowUnionTypes: true });
/** Headers and parameters are text, so this validator converts them to the type of their schema. */
const forTexts = new Ajv2020({ ...OPTIONS, coerceTypes: 'array' });

/** Asserts that the description allows a request. */
export function checkRequest(operation: Operation, query: URLSearchParams, request: Message): void {
  const described = operation.parameters.map(({ name }) => name);
  expect(described, 'the parameters').to.include.members([...query.keys()]);
  for (const { name, in: place, required, schema } of operation.parameters) {
    if (place === 'path') continue;
    checkText(name, place === 'query' ? query.get(name) : request.headers.get(name), schema, required);
  }
  checkBody(operation.requestBody?.content, request);
}

/**
 * Asserts that the description allows an answer.
 * @returns the name of the described response, such as `200` or `4XX`.
 */
export function checkAnswer({ responses }: Operation, status: number, answer: Message): string {
  const name = status in responses ? String(status) : `${Math.floor(status / 100)}XX`;
  expect(responses, 'the responses').to.have.property(name);
  const { headers = {}, content } = responses[name]!;

  const sent = [...answer.headers.keys()].filter((each) => API_HEADER.test(each) && !PEER_HEADER.test(each));
  const described = Object.keys(headers).map((header) => header.toLowerCase());
  expect(described, 'the headers').to.include.members(sent);
  for (const [header, { required, schema }] of Object.entries(headers)) {
    checkText(header, answer.headers.get(header), schema, required);
  }
  checkBody(content, answer);
  return name;
}

export function mediaTypeOf(headers: Headers): string | undefined {
  return headers.get('content-type')?.split(';')[0];
}

function checkText(name: string, text: string | null, schema: Schema, isRequired = false): void {
  if (text === null) expect(isRequired, `${name} is missing`).to.equal(false);
  else expect(forTexts.validate(closed(schema), text), `${name}: ${forTexts.errorsText()}`).to.equal(true);
}

function checkBody(content: Content | undefined, { headers, body }: Message): void {
  if (content === undefined) {
    expect(body, 'the body').to.equal('');
    return;
  }
  const type = mediaTypeOf(headers) ?? 'none';
  expect(content, 'the media types').to.have.property(type);
  // The schema of a file may say what the file contains.
  const { schema: outer } = content[type]!;
  const { contentMediaType = type, contentSchema = outer } = outer;
  const schema = closed(contentSchema as Schema);
  for (const document of documentsIn(contentMediaType as string, body)) {
    const isValid = forBodies.validate(schema, document);
    const faults = JSON.stringify(
      forBodies.errors?.map(({ instancePath, params }) => [instancePath, params]),
    );
    expect(isValid, `${JSON.stringify(document).slice(0, 500)} has the faults ${faults}`).to.equal(true);
  }
}

function documentsIn(type: string, body: string): readonly unknown[] {
  switch (type) {
    case 'application/json':
    case 'application/problem+json':
      return [JSON.parse(body)];
    case 'application/x-ndjson':
      return body
        .trimEnd()
        .split('\n')
        .map((line) => JSON.parse(line) as unknown);
    default:
      return [body];
  }
}

/** Equal schemas share one object, because the validator compiles each object that it has not seen. */
const closedSchemas = new Map<string, Schema>();

/** Returns a schema whose objects allow no further members, unless they say so. */
function closed(schema: Schema): Schema {
  const text = JSON.stringify(schema);
  if (!closedSchemas.has(text)) {
    const close = (_name: string, part: Schema | null): unknown =>
      part?.['properties'] === undefined ? part : { additionalProperties: false, ...part };
    closedSchemas.set(text, JSON.parse(text, close) as Schema);
  }
  return closedSchemas.get(text)!;
}
