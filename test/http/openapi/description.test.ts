import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createConfig, lintFromString } from '@redocly/openapi-core';
import { expect } from 'chai';

import { ERROR_KINDS, type ErrorCode } from '../../../lib/base/errors.ts';
import { DECLARED_ROUTES } from '../declared-routes.ts';
import { DESCRIPTION, OPERATIONS, queryNamesOf } from './description.ts';

const FILE = join(import.meta.dirname, '../../../docs/openapi.yaml');

/** Only the calls of operators and of other nodes are answered with these codes. */
const CLUSTER_CODES: readonly ErrorCode[] = [
  'history-diverged',
  'chain-mismatch',
  'follower-ahead',
  'duplicate-node',
  'position-gone',
  'promotion-refused',
  'promotion-under-way',
  'timeout',
];
/** These codes end a process, and are in no answer. */
const START_UP_CODES: readonly ErrorCode[] = [
  'data-directory-in-use',
  'data-directory-invalid',
  'bad-config',
  'bad-flag',
  'no-such-address',
  'port-in-use',
];

describe('the OpenAPI description', () => {
  it('passes the linter, but for a schema that only generated programs use', async () => {
    expect(await lint(readFileSync(FILE, 'utf8'))).to.deep.equal([
      'no-unused-components at #/components/schemas/ValueForm: Component: "ValueForm" is never used.',
    ]);
  });

  it('would not pass the linter with a broken reference', async () => {
    const broken = readFileSync(FILE, 'utf8').replace('schemas/KeyPage', 'schemas/KeyBook');
    expect((await lint(broken)).join('\n')).to.contain('no-unresolved-refs');
  });

  it('gives each request body one schema, so that a generated client names its media type', () => {
    const ambiguous = OPERATIONS.filter(({ requestBody }) => {
      const schemas = Object.values(requestBody?.content ?? {}).map((media) => JSON.stringify(media));
      return new Set(schemas).size > 1;
    });
    expect(ambiguous.map(({ route }) => route)).to.deep.equal([]);
  });

  it('has every route for clients, with the scope that it needs', () => {
    const forOwnPrograms = [
      'GET /console/',
      'GET /collection/',
      'GET /queues',
      'GET /gateways',
      'POST /gateways',
      'POST /borrow',
      'POST /redis',
    ];
    const served = [...DECLARED_ROUTES]
      .map(([route, { scope }]) => [route, scope] as const)
      .filter(
        ([route, scope]) => scope !== 'admin' && scope !== 'replication' && !forOwnPrograms.includes(route),
      );
    const described = OPERATIONS.map(({ route, security }) => [route, security[0]?.token?.[0] ?? 'open']);
    expect(described).to.have.deep.members(served);
  });

  it('has the query parameters that each route declares', () => {
    for (const operation of OPERATIONS) {
      const { query = [] } = DECLARED_ROUTES.get(operation.route)!;
      expect(queryNamesOf(operation), operation.route).to.have.members(query);
    }
  });

  it('has the headers that each write declares', () => {
    for (const { route, parameters } of OPERATIONS) {
      const { input } = DECLARED_ROUTES.get(route)!;
      if (input === undefined || input.selectors !== undefined) continue;
      const described = parameters.filter((each) => each.in === 'header').map(({ name }) => name);
      // The description offers only the query parameter `min`, which says the same.
      expect([...described, 'Shiplog-Min-Position'], route).to.have.members(input.headers!);
    }
  });

  it('has every error code that a client can get, with its status', () => {
    const table = DESCRIPTION.components.schemas['ErrorCode']!['description'] as string;
    const described = [...table.matchAll(/^\| (\d+) \| (.+?) \|/gm)].flatMap(([, status, codes]) =>
      codes!.split(', ').map((code) => `${status} ${code}`),
    );
    const known = Object.entries(ERROR_KINDS)
      .filter(([code]) => ![...CLUSTER_CODES, ...START_UP_CODES].includes(code as ErrorCode))
      .map(([code, { status }]) => `${status} \`${code}\``);
    expect(described).to.have.members(known);
  });
});

/** Returns the linter's findings, one line each. */
async function lint(source: string): Promise<readonly string[]> {
  const config = await createConfig({ extends: ['recommended-strict'] });
  const findings = await lintFromString({ source, absoluteRef: FILE, config });
  return findings.map(({ ruleId, message, location }) => `${ruleId} at ${location[0]?.pointer}: ${message}`);
}
