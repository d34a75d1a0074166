/** A round is all that a client sends between two flushes. It depends only on its seed, and on whether queues are allowed. */
import { type Call, Repertoire, callOf, readsOf } from './calls.ts';
import { COMMANDS_BY_KIND, GENERATORS } from './commands/catalog.ts';
import { KINDS, type Key, type Kind, QUEUE_KINDS, Scene } from './scene.ts';
import { type Exchange, FEATURING_FORMS, FORMS, type FormName, GATEWAY_COUNT, type Visit } from './steps.ts';
import type { Variant } from './variants.ts';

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
const FILL_STREAM = "for ms = 1, ARGV[1] do redis.call('xadd', KEYS[1], ms .. '-1', 'filler', ms) end";
const WEIGHTED_FORMS = Object.entries(FORMS).flatMap(([name, { weight }]) =>
  Array.from({ length: weight }, () => name as FormName),
);

export function roundOf(seed: number, { nodeFlags }: Variant): Round {
  // A bound on all keys would evict jobs, so no list or stream can be created under one.
  const refusedKinds: readonly unknown[] = String(nodeFlags?.['evict']).includes(',all') ? QUEUE_KINDS : [];
  const kinds = KINDS.filter((kind) => !refusedKinds.includes(kind));
  // Consecutive seeds feature all commands in turn, so that the seeds of CI miss none in any form.
  const inTurn = FEATURES[seed % FEATURES.length]!;
  const allowed = FEATURES.filter(({ kind }) => !refusedKinds.includes(kind));
  const feature = allowed.includes(inTurn) ? inTurn : allowed[seed % allowed.length]!;
  const scene = new Scene(seed, kinds, feature.kind);
  const { random, keys } = scene;
  const repertoire = new Repertoire(scene);
  const atAnyGateway = (calls: readonly Call[]): Exchange => ({
    gateway: random.below(GATEWAY_COUNT),
    calls,
  });

  const isFilled = random.chance(0.5);
  const fillers = [
    ...keys.filter(({ kind }) => isFilled || kind === 'group').flatMap((key) => fillersOf(scene, key)),
    ...sideFillersOf(scene),
  ];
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
    [
      callOf('get', scene.floatKey),
      callOf('zrange', scene.namesKey, '0', '-1'),
      ...registers,
      callOf('keys', '*'),
    ],
  ];
  const otherDatabase = [
    callOf('select', '1'),
    ...keys.flatMap(readsOf),
    callOf('keys', '*'),
    callOf('select', '0'),
  ];
  steps.push({ form: 'closing', exchanges: [...lastReads, otherDatabase].map(atAnyGateway) });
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

/** Some commands have keys of their own. */
function sideFillersOf({ keys, namesKey, countedStreamKey }: Scene): Call[] {
  const has = (kind: Kind): boolean => keys.some((key) => key.kind === kind);
  const names = [...FILLERS, '', 'm', 'n', '\xff'].flatMap((name) => ['0', name]);
  const counted = [
    callOf('xgroup', 'create', countedStreamKey, 'g', '0', 'MKSTREAM'),
    ...['5', '9'].map((id) => callOf('xadd', countedStreamKey, id, 'f', 'v')),
    callOf('xdel', countedStreamKey, '9'),
  ];
  return [...(has('zset') ? [callOf('zadd', namesKey, ...names)] : []), ...(has('group') ? counted : [])];
}

/** With these members and tiny pages, a collection is a tree of several levels. */
function fillersOf({ random }: Scene, { name, kind }: Key): Call[] {
  const longCount = random.pick([20, 200]);
  switch (kind) {
    case 'hash':
      return [callOf('hset', name, ...FILLERS.flatMap((filler) => [filler, '1']))];
    case 'set':
      return [callOf('sadd', name, ...FILLERS.slice(name.startsWith('a') ? 0 : 10))];
    case 'zset': {
      // With few scores, the members at an end have equals in other pages.
      const scoreCount = random.pick([1, 3, FILLERS.length]);
      const scored = FILLERS.flatMap((filler, index) => [String((index % scoreCount) / 4 - 2), filler]);
      return [callOf('zadd', name, ...scored)];
    }
    case 'list':
      return [callOf('rpush', name, ...Array.from({ length: longCount }, () => random.pick(FILLERS)))];
    case 'stream':
      return [callOf('eval', FILL_STREAM, '1', name, String(longCount))];
    case 'group':
      return [
        callOf('eval', FILL_STREAM, '1', name, String(random.pick([0, 6, longCount]))),
        ...['g', 'h'].map((group) => callOf('xgroup', 'create', name, group, '0', 'MKSTREAM')),
        callOf(
          'xreadgroup',
          'group',
          'g',
          'ann',
          'count',
          String(random.pick([3, 9, 150])),
          'streams',
          name,
          '>',
        ),
        callOf('xreadgroup', 'group', random.pick(['g', 'h']), 'bob', 'count', '4', 'streams', name, '>'),
      ];
    default:
      return [];
  }
}
