import { RealClock } from '../../lib/env/time/real-clock.ts';
import { MemoryArbiter } from '../support/memory-arbiter.ts';
import { arbiterSuite } from './arbiter-suite.ts';

describe('the arbiter in memory', () => {
  const arbiters = new Map<string, MemoryArbiter>();

  arbiterSuite({
    open: async (name) => {
      if (!arbiters.has(name)) arbiters.set(name, new MemoryArbiter());
      return arbiters.get(name)!.connect('node', new RealClock());
    },
    remove: async (name) => (arbiters.get(name)!.stored = null),
  });
});
