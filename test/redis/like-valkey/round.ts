/** A round is all that a client sends between two flushes. It depends on its seed alone. */
import { type Call, Repertoire, callOf, readsOf } from './calls.ts';
import { COMMANDS_BY_KIND, GENERATORS } from './commands/catalog.ts';
import { KINDS, type Key, Scene } from './scene.ts';
import { type Exchange, FEATURING_FORMS, FORMS, type FormName, GATEWAY_COUNT, type Visit } from './steps.ts';

export interface Step {
  readonly form: FormName | 'opening' | 'closing';
  readonly exchanges: readonly Exchange[];
}

export interface Round {
  readonly seed: number;
  readonly protocol: '2' | '3';
  readonly keys: readonly Key[];
  readonly steps: readonly Step[];
}

const NAMES = Object.keys(GENERATORS);
const RANDOM_STEPS_PER_FEATURE = 4;
const FILLERS = Array.from({ length: 20 }, (_, index) => `filler${index}`);
const WEIGHTED_FORMS = Object.entries(FORMS).flatMap(([name, { weight }]) =>
  Array.from({ length: weight }, () => name as FormName),
);

export function roundOf(seed: number): Round {
  // Consecutive seeds feature one command after another, so that the seeds of CI miss none in any form.
  const featuredName = NAMES[seed % NAMES.length]!;
  const scene = new Scene(
    seed,
    KINDS.find((kind) => featuredName in COMMANDS_BY_KIND[kind]),
  );
  const { random, keys } = scene;
  const repertoire = new Repertoire(scene);
  const atAnyGateway = (calls: readonly Call[]): Exchange => ({
    gateway: random.below(GATEWAY_COUNT),
    calls,
  });

  const fillers = random.chance(0.5) ? keys.flatMap(fillersOf) : [];
  const steps: Step[] = [{ form: 'opening', exchanges: [atAnyGateway([callOf('flushall'), ...fillers])] }];
  let gateway = 0;
  const addStep = (form: FormName, focus: Pick<Visit, 'subject' | 'featured'>): void => {
    // The client often stays, because a gateway acts on what it remembers of its last commands.
    if (random.chance(0.5)) gateway = random.below(GATEWAY_COUNT);
    steps.push({ form, exchanges: FORMS[form].draw({ scene, repertoire, gateway, ...focus }) });
  };
  for (const form of FEATURING_FORMS) {
    for (let count = 0; count < RANDOM_STEPS_PER_FEATURE; count += 1) {
      addStep(random.pick(WEIGHTED_FORMS), { subject: random.pick(keys) });
    }
    addStep(form, { subject: keys[0]!, featured: repertoire.drawNamed(featuredName, keys[0]!) });
  }
  const lastReads = [...keys.map(readsOf), [callOf('get', scene.floatKey), callOf('keys', '*')]];
  steps.push({ form: 'closing', exchanges: lastReads.map(atAnyGateway) });
  return { seed, protocol: random.pick(['2', '3'] as const), keys, steps };
}

/** With this many members and tiny pages, a collection is a tree of several levels. */
function fillersOf({ name, kind }: Key): Call[] {
  if (kind === 'hash') return [callOf('hset', name, ...FILLERS.flatMap((filler) => [filler, '1']))];
  if (kind === 'set') return [callOf('sadd', name, ...FILLERS.slice(name.startsWith('a') ? 0 : 10))];
  if (kind !== 'zset') return [];
  return [callOf('zadd', name, ...FILLERS.flatMap((filler, index) => [String(index / 4 - 2), filler]))];
}
