/** A round is all that a client sends between two flushes. It depends on its seed alone. */
import { type Call, Repertoire, callOf, readsOf } from './calls.ts';
import { COMMANDS_BY_KIND, GENERATORS } from './commands/catalog.ts';
import { KINDS, type Key, type Kind, Scene } from './scene.ts';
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

/** Two commands of one kind, which a round sends in each of the `FEATURING_FORMS`. */
interface Feature {
  readonly kind: Kind | undefined;
  readonly names: readonly string[];
}

const FEATURES = [...KINDS, undefined].flatMap(featuresOf);
const STEPS_PER_FEATURING_FORM = 5;
const FILLERS = Array.from({ length: 20 }, (_, index) => `filler${index}`);
const WEIGHTED_FORMS = Object.entries(FORMS).flatMap(([name, { weight }]) =>
  Array.from({ length: weight }, () => name as FormName),
);

export function roundOf(seed: number): Round {
  // Consecutive seeds feature all commands in turn, so that the seeds of CI miss none in any form.
  const feature = FEATURES[seed % FEATURES.length]!;
  const scene = new Scene(seed, feature.kind);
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
    for (let count = feature.names.length; count < STEPS_PER_FEATURING_FORM; count += 1) {
      addStep(random.pick(WEIGHTED_FORMS), { subject: random.pick(keys) });
    }
    for (const name of feature.names) {
      addStep(form, { subject: keys[0]!, featured: repertoire.drawNamed(name, keys[0]!) });
    }
  }
  const registers = scene.hyperLogLogKeys.map((key) => callOf('getrange', key, '16', '-1'));
  const lastReads = [
    ...keys.map(readsOf),
    [callOf('get', scene.floatKey), ...registers, callOf('keys', '*')],
  ];
  steps.push({ form: 'closing', exchanges: lastReads.map(atAnyGateway) });
  return { seed, protocol: random.pick(['2', '3'] as const), keys, steps };
}

/** The commands without a kind suit any key. */
function featuresOf(kind: Kind | undefined): Feature[] {
  const names = Object.keys(GENERATORS).filter(
    (name) => KINDS.find((each) => name in COMMANDS_BY_KIND[each]) === kind,
  );
  return names.flatMap((_, index) =>
    index % 2 === 0 ? [{ kind, names: names.slice(index, index + 2) }] : [],
  );
}

/** With this many members and tiny pages, a collection is a tree of several levels. */
function fillersOf({ name, kind }: Key): Call[] {
  if (kind === 'hash') return [callOf('hset', name, ...FILLERS.flatMap((filler) => [filler, '1']))];
  if (kind === 'set') return [callOf('sadd', name, ...FILLERS.slice(name.startsWith('a') ? 0 : 10))];
  if (kind !== 'zset') return [];
  return [callOf('zadd', name, ...FILLERS.flatMap((filler, index) => [String(index / 4 - 2), filler]))];
}
