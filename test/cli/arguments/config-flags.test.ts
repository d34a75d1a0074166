import { expect } from 'chai';
import { Command } from 'commander';
import { addConfigFlags } from '../../../lib/cli/arguments/config-flags.ts';
import { OPTIONS, OPTION_NAMES, flagOf } from '../../../lib/config/schema.ts';

describe("the help for a node's flags", () => {
  const help = addConfigFlags(new Command()).helpInformation().replaceAll(/\s+/g, ' ');

  it('shows <count> only for integers', () => {
    const counts = OPTION_NAMES.filter((name) => help.includes(`${flagOf(name)} <count>`));
    expect(counts).to.include('connectionsMax');
    for (const name of counts) {
      expect(OPTIONS[name].type('?'), name)
        .to.have.property('expected')
        .that.matches(/^an integer/);
    }
  });

  it('shows a duration with its unit', () => {
    expect(help).to.match(/--certificate-margin <duration> [^(]+\(default: 14d\)/);
  });
});
