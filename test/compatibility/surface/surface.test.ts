import { expect } from 'chai';
import { LAUNCHER } from '../../support/program.ts';
import { ACCEPTED_DIFFERENCES } from './accepted-differences.ts';
import { Checkout, WORKING_TREE } from './checkout.ts';
import { createCommandLine } from './command-line.ts';
import { differences } from './differences.ts';
import { extractSurface } from './extract-surface.ts';
import { commandFacts } from './facts/command-facts.ts';
import { type Description, openApiFacts } from './facts/openapi-facts.ts';
import { recordedRelease } from './records.ts';
import { AREAS, type Surface } from './surface.ts';

describe('the public surface', () => {
  const checkout = new Checkout(WORKING_TREE, LAUNCHER);
  const { version, lines } = recordedRelease();
  const accepted = ACCEPTED_DIFFERENCES.map(({ difference }) => difference);
  let today: Surface;

  before(async function () {
    this.timeout(120_000);
    today = await extractSurface(checkout);
  });

  it(`offers all that ${version} did`, () => {
    const found = differencesFromRecord().filter((difference) => !accepted.includes(difference));
    if (found.length > 0) {
      expect.fail(
        ['Mend these, or list them in test/compatibility/surface/accepted-differences.ts:', ...found].join(
          '\n',
        ),
      );
    }
  });

  it('still has each accepted difference', () => {
    const found = differencesFromRecord();
    expect(accepted.filter((difference) => !found.includes(difference))).to.deep.equal([]);
  });

  it('includes the output of each command that takes --json', () => {
    const commands = today.commands.flatMap((fact) => /^shiplog (.+) --json$/.exec(fact)?.[1] ?? []);
    const run = new Set(today.json.map((fact) => fact.split(/:| --| \(/)[0]));
    expect(
      commands.filter((command) => !run.has(command)),
      'run these in test/compatibility/surface/scenarios',
    ).to.deep.equal([]);
  });

  it('differs from the record when a flag is removed', async () => {
    const { program } = await createCommandLine(checkout);
    const get = program.commands.find((command) => command.name() === 'get')!;
    Object.assign(get, { options: get.options.filter((option) => option.long !== '--min') });
    expect(differencesFromRecord({ commands: [...commandFacts(program)] })).to.include(
      'lost: shiplog get --min',
    );
  });

  it('differs from the record when a schema is removed', () => {
    const description = checkout.document('docs/openapi.yaml') as Description;
    delete description.components.schemas['Row'];
    expect(differencesFromRecord({ openapi: [...openApiFacts(description)] })).to.include('lost: schema Row');
  });

  function differencesFromRecord(changed: Partial<Surface> = {}): string[] {
    return AREAS.flatMap((area) => differences(lines[area], changed[area] ?? today[area]));
  }
});
