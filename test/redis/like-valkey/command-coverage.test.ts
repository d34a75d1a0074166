import { expect } from 'chai';
import { COMMANDS } from '../../../lib/redis/gateway/session/command-table.ts';
import { type Filter, fitsMulti, fitsScript, nameOf } from './calls.ts';
import { EXCUSED_COMMANDS, FRAMING_COMMANDS, GENERATORS } from './commands/catalog.ts';
import { type Step, roundOf } from './round.ts';
import { fixedSeedsFor } from './seeds.ts';
import type { FormName } from './steps.ts';
import { VARIANTS } from './variants.ts';

describe('the rounds that are compared with Valkey', () => {
  let steps: readonly Step[];
  before(() => {
    steps = VARIANTS.flatMap((variant) =>
      fixedSeedsFor(variant).flatMap((seed) => roundOf(seed, variant).steps),
    );
  });

  it('generate or excuse each command of the table, and no other', () => {
    const known = [...Object.keys(GENERATORS), ...FRAMING_COMMANDS, ...Object.keys(EXCUSED_COMMANDS)];
    expect(known.sort(), 'the commands in commands/catalog.ts').to.deep.equal([...COMMANDS.keys()].sort());
  });

  const PLACES: readonly (readonly [string, readonly FormName[], Filter])[] = [
    ['alone', ['alone'], () => true],
    ['in a pipeline', ['pipeline', 'long pipeline'], () => true],
    ['in MULTI', ['multi'], fitsMulti],
    ['in MULTI after WATCH', ['watch'], fitsMulti],
    ['in a script', ['script'], fitsScript],
    ['in a script that looks first', ['script that looks first'], fitsScript],
  ];
  for (const [place, forms, fits] of PLACES) {
    it(`send each command ${place} with the seeds of CI, if it is allowed there`, () => {
      const calls = steps
        .filter(({ form }) => forms.some((each) => each === form))
        .flatMap(({ exchanges }) => exchanges.flatMap((exchange) => exchange.calls));
      const isNested = fits === fitsMulti || fits === fitsScript;
      const sent = new Set((isNested ? calls.flatMap(({ inner = [] }) => inner) : calls).map(nameOf));
      expect(Object.keys(GENERATORS).filter((name) => fits(name) && !sent.has(name))).to.deep.equal([]);
    });
  }

  it('send each command that frames others', () => {
    const sent = steps.flatMap(({ exchanges }) => exchanges.flatMap(({ calls }) => calls.map(nameOf)));
    expect([...new Set(sent)]).to.include.members(FRAMING_COMMANDS);
  });
});
