/** The forms in which a client sends commands. */
import {
  type Call,
  type Filter,
  type Repertoire,
  callOf,
  fitsMulti,
  fitsScript,
  isSeenByWatch,
  nameOf,
  readsKeys,
  readsOf,
  scriptOf,
} from './calls.ts';
import type { Key, Scene } from './scene.ts';

/** The client sends these calls to one gateway at once, and waits for all their replies. */
export interface Exchange {
  readonly gateway: number;
  readonly calls: readonly Call[];
  /** If true, the calls only read, and the client repeats them until the near cache answers. */
  readonly awaitsCopy?: true;
}

export interface Visit {
  readonly scene: Scene;
  readonly repertoire: Repertoire;
  /** The gateway to which the client has turned. */
  readonly gateway: number;
  /** The key on which the step centres. */
  readonly subject: Key;
  /** One of the `FEATURING_FORMS` sends this call, if the call is allowed there. */
  readonly featured?: Call;
}

interface Form {
  readonly weight: number;
  readonly draw: (visit: Visit) => readonly Exchange[];
}

export const GATEWAY_COUNT = 3;

export const FORMS = {
  alone: { weight: 8, draw: alone },
  pipeline: { weight: 4, draw: pipeline },
  'long pipeline': { weight: 1, draw: longPipeline },
  multi: { weight: 4, draw: transaction },
  watch: { weight: 3, draw: watchedTransaction },
  'watch of a key that comes and goes': { weight: 2, draw: watchOfPassingKey },
  script: { weight: 4, draw: script },
  'script that looks first': { weight: 4, draw: scriptThatLooksFirst },
  'script that relays': { weight: 2, draw: scriptThatRelays },
  'repeated read': { weight: 2, draw: repeatedRead },
  interruption: { weight: 4, draw: interruption },
  'new entry': { weight: 4, draw: newEntry },
  detour: { weight: 1, draw: detour },
  'multi across databases': { weight: 3, draw: transactionAcrossDatabases },
  'script across databases': { weight: 3, draw: scriptAcrossDatabases },
} satisfies Readonly<Record<string, Form>>;

export type FormName = keyof typeof FORMS;

export const FEATURING_FORMS: readonly FormName[] = [
  'alone',
  'pipeline',
  'multi',
  'watch',
  'script',
  'script that looks first',
];

function atOnce({ gateway }: Visit, calls: readonly Call[]): Exchange[] {
  return [{ gateway, calls }];
}

function oneByOne({ gateway }: Visit, calls: readonly Call[]): Exchange[] {
  return calls.map((call) => ({ gateway, calls: [call] }));
}

/** Sites often renew the lifetime of one key while they work on another, so many groups do that. */
function severalCalls({ scene, repertoire, subject, featured }: Visit, filter: Filter = () => true): Call[] {
  const { random, keys } = scene;
  if (featured !== undefined && filter(nameOf(featured))) {
    return inAnyOrder(scene, featured, repertoire.draw(filter));
  }
  if (random.chance(0.5)) {
    return Array.from({ length: random.pick([1, 2, 2, 3, 5]) }, () => repertoire.draw(filter));
  }
  const renewal = repertoire.drawNamed(random.pick(['expire', 'pexpire']), subject);
  const other = random.pick(keys.filter((key) => key !== subject));
  const work = random.chance(0.5) ? repertoire.drawWrite(other) : repertoire.draw(filter, other);
  return inAnyOrder(scene, renewal, work);
}

function inAnyOrder({ random }: Scene, one: Call, other: Call): Call[] {
  return random.chance(0.5) ? [one, other] : [other, one];
}

function alone(visit: Visit): Exchange[] {
  return atOnce(visit, [visit.featured ?? visit.repertoire.draw(undefined, visit.subject)]);
}

function pipeline(visit: Visit): Exchange[] {
  return atOnce(visit, severalCalls(visit));
}

function longPipeline(visit: Visit): Exchange[] {
  const calls = Array.from({ length: 5 + visit.scene.random.below(25) }, () => visit.repertoire.draw());
  return atOnce(visit, calls);
}

function transaction(visit: Visit): Exchange[] {
  const { random } = visit.scene;
  const mayBeVain = visit.featured === undefined;
  const inner = mayBeVain && random.chance(0.03) ? [] : severalCalls(visit, fitsMulti);
  const end = mayBeVain && random.chance(0.1) ? callOf('discard') : { argv: ['exec'], inner };
  const send = random.chance(0.8) ? atOnce : oneByOne;
  return send(visit, [callOf('multi'), ...inner, end]);
}

function watchedTransaction(visit: Visit): Exchange[] {
  const { scene, repertoire } = visit;
  const { random, keys } = scene;
  const watched = random.chance(0.7) ? [random.pick(keys)] : keys;
  const rival = { gateway: random.below(GATEWAY_COUNT), calls: [repertoire.draw(isSeenByWatch)] };
  return [
    ...atOnce(visit, [callOf('watch', ...watched.map(({ name }) => name))]),
    ...(random.chance(0.6) ? [rival] : []),
    ...transaction(visit),
  ];
}

/** Other gateways may create and delete the missing key, in separate steps or in one. Or they do so before the WATCH. */
function watchOfPassingKey(visit: Visit): Exchange[] {
  const { scene, repertoire, subject } = visit;
  const { random } = scene;
  const removal = callOf('del', subject.name);
  const passing = [repertoire.drawWrite(subject), removal];
  const [first, second] = [elsewhere(visit), elsewhere(visit)];
  const change = random.pick([
    [...atOnce(first, passing.slice(0, 1)), ...atOnce(second, [removal])],
    atOnce(first, passing),
    atOnce(first, [callOf('multi'), ...passing, { argv: ['exec'], inner: passing }]),
    atOnce(first, [scriptOf(passing, { caller: 'pcall', keys: [subject.name] })]),
  ]);
  const watch = atOnce(visit, [callOf('watch', subject.name)]);
  return [
    ...atOnce(visit, [removal]),
    ...(random.chance(0.7) ? [...watch, ...change] : [...change, ...watch]),
    ...transaction(visit),
  ];
}

/** A script may use keys that it does not declare. */
function script(visit: Visit): Exchange[] {
  const { random, keys } = visit.scene;
  const declared = random.chance(0.7) ? keys.map(({ name }) => name) : [];
  const caller = random.pick(['call', 'pcall'] as const);
  return atOnce(visit, [scriptOf(severalCalls(visit, fitsScript), { caller, keys: declared })]);
}

function scriptThatLooksFirst(visit: Visit): Exchange[] {
  const { scene, repertoire, subject } = visit;
  const { random } = scene;
  const condition = random.pick([
    "redis.call('exists', KEYS[1]) == 1",
    "redis.call('exists', KEYS[1]) == 0",
    "redis.call('type', KEYS[1]).ok ~= 'none'",
    "redis.call('pttl', KEYS[1]) > 0",
    "redis.pcall('get', KEYS[1])",
  ]);
  const hasOneCall = visit.featured === undefined && random.chance(0.6);
  const inner = hasOneCall ? [repertoire.draw(fitsScript, subject)] : severalCalls(visit, fitsScript);
  return atOnce(visit, [scriptOf(inner, { caller: 'call', keys: [subject.name], condition })]);
}

/** These scripts show how a reply turns into a Lua value and back, and what a read-only script refuses. */
function scriptThatRelays(visit: Visit): Exchange[] {
  const { random, keys } = visit.scene;
  const relayed = visit.repertoire.draw(fitsScript);
  // Only Valkey's PFCOUNT stores its result, so only Valkey refuses it in a script that may not write.
  const name = random.pick(nameOf(relayed) === 'pfcount' ? ['eval'] : ['eval', 'eval', 'eval_ro']);
  const wordsFor = (source: string): string[] => [name, source, '1', random.pick(keys).name, ...relayed.argv];
  const call = random.pick<Call>([
    { argv: wordsFor('return redis.call(unpack(ARGV))'), relayed },
    { argv: wordsFor('redis.setresp(3) return type(redis.call(unpack(ARGV)))') },
    { argv: wordsFor("redis.call('append', KEYS[1], 1) return type(redis.call(unpack(ARGV)))") },
  ]);
  return atOnce(visit, [call]);
}

/**
 * A gateway leases a key that it reads often. After any gateway's next command, it must not answer from a
 * stale copy.
 */
function repeatedRead(visit: Visit): Exchange[] {
  const { scene, repertoire, gateway, subject } = visit;
  const { random } = scene;
  const reads = Array.from({ length: random.pick([1, 1, 2]) }, () => repertoire.draw(readsKeys, subject));
  const change = random.pick([alone, pipeline, transaction, script, write, write, write]);
  return [
    { gateway, calls: reads, awaitsCopy: true },
    ...change({ ...visit, gateway: random.below(GATEWAY_COUNT) }),
    ...atOnce(visit, reads),
  ];
}

function write(visit: Visit): Exchange[] {
  return atOnce(visit, [visit.repertoire.drawWrite(visit.subject)]);
}

/** Another gateway changes a key that this one remembers. This one then sends a group, and writes the key again. */
function interruption(visit: Visit): Exchange[] {
  const { scene, repertoire, subject } = visit;
  const { random, keys } = scene;
  const rival = elsewhere(visit);
  const group = random.pick([pipeline, transaction, script]);
  return [
    ...atOnce(
      visit,
      keys.map((key) => repertoire.drawWrite(key)),
    ),
    ...write(rival),
    ...group(visit),
    ...write(visit),
    ...atOnce(random.pick([visit, rival]), readsOf(subject)),
  ];
}

/** Under an async bound, the creation of a key is answered before its sync. Another gateway has to see it at once. */
function newEntry(visit: Visit): Exchange[] {
  const { scene, repertoire, subject } = visit;
  const isString = subject.kind === 'text' || subject.kind === 'counter';
  const creation = isString
    ? [repertoire.drawNamed('setex', subject)]
    : [repertoire.drawWrite(subject), repertoire.drawNamed('expire', subject)];
  const look = scene.random.pick([alone, alone, pipeline, watchedTransaction, scriptThatLooksFirst, listing]);
  return [
    ...atOnce(visit, [callOf('del', subject.name)]),
    ...atOnce(visit, creation),
    ...look(elsewhere(visit)),
  ];
}

function listing(visit: Visit): Exchange[] {
  const { scene, repertoire, subject } = visit;
  return atOnce(visit, [repertoire.drawNamed(scene.random.pick(['keys', 'scan', 'dbsize']), subject)]);
}

function elsewhere(visit: Visit): Visit {
  const distance = 1 + visit.scene.random.below(GATEWAY_COUNT - 1);
  return { ...visit, gateway: (visit.gateway + distance) % GATEWAY_COUNT };
}

/** Visits another database, or ends a transaction that has not begun. */
function detour(visit: Visit): Exchange[] {
  const { random } = visit.scene;
  if (random.chance(0.2)) return atOnce(visit, [callOf(random.pick(['exec', 'discard']))]);
  const index = random.pick(['1', '1', '1024', 'x']);
  return atOnce(visit, [callOf('select', index), ...severalCalls(visit), callOf('select', '0')]);
}

/** The client may watch keys in either database, and reads afterwards to show which one is selected. */
function transactionAcrossDatabases(visit: Visit): Exchange[] {
  const { scene, repertoire, subject } = visit;
  const { random } = scene;
  const inner = [
    ...callsAcrossDatabases(visit, fitsMulti),
    ...(random.chance(0.3) ? [selectingScript(visit), repertoire.drawWrite(subject)] : []),
  ];
  const rivalCalls = [selection(scene), repertoire.draw(isSeenByWatch, subject), callOf('select', '0')];
  const watch = [
    ...atOnce(visit, [selection(scene), callOf('watch', subject.name)]),
    ...(random.chance(0.6) ? atOnce(elsewhere(visit), rivalCalls) : []),
  ];
  return [
    ...(random.chance(0.5) ? watch : []),
    ...atOnce(visit, [
      selection(scene),
      callOf('multi'),
      ...inner,
      random.chance(0.1) ? callOf('discard') : { argv: ['exec'], inner },
      repertoire.draw(readsKeys, subject),
      callOf('select', '0'),
    ]),
  ];
}

function scriptAcrossDatabases(visit: Visit): Exchange[] {
  const { scene, repertoire, subject } = visit;
  const script = selectingScript(visit);
  return atOnce(visit, [
    selection(scene),
    script,
    repertoire.draw(fitsScript, subject),
    callOf('select', '0'),
  ]);
}

function selectingScript(visit: Visit): Call {
  const { random, keys } = visit.scene;
  return scriptOf(callsAcrossDatabases(visit, fitsScript), {
    caller: random.pick(['call', 'pcall'] as const),
    keys: random.chance(0.7) ? keys.map(({ name }) => name) : [],
  });
}

function callsAcrossDatabases(visit: Visit, filter: Filter): Call[] {
  const { scene, repertoire, subject } = visit;
  return Array.from({ length: scene.random.pick([1, 2, 3]) }).flatMap(() => [
    ...(scene.random.chance(0.5) ? [repertoire.drawWrite(subject)] : []),
    selection(scene),
    ...severalCalls(visit, filter),
  ]);
}

function selection({ random }: Scene): Call {
  return callOf('select', random.chance(0.1) ? random.pick(['1024', '-1', 'x']) : random.pick(['0', '1']));
}
