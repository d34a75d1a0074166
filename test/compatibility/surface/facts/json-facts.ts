/** Timing decides whether these lists have items, so only the lists themselves are recorded. */
const TRANSIENT_LIST = /\.(slowCalls|tasks)$/;

/** Describes the fields of what a command has printed with `--json`, which is one document on each line. */
export function* jsonFacts(command: string, output: string): Generator<string> {
  for (const line of output.split('\n').filter(Boolean)) {
    const document = JSON.parse(line) as { type?: string; event?: string; kind?: string };
    // Some commands print several kinds of documents, and each kind has its own fields.
    const kind = document.type ?? document.event ?? document.kind;
    yield* fieldFacts(kind === undefined ? `${command}: $` : `${command} (${kind}): $`, document);
  }
}

function* fieldFacts(path: string, value: unknown): Generator<string> {
  if (Array.isArray(value)) {
    yield `${path} was array`;
    if (TRANSIENT_LIST.test(path)) return;
    for (const item of value) yield* fieldFacts(`${path}[]`, item);
  } else if (value === null) {
    yield `${path} was null`;
  } else {
    yield `${path} was ${typeof value}`;
    if (typeof value !== 'object') return;
    for (const [name, member] of Object.entries(value)) yield* fieldFacts(`${path}.${name}`, member);
  }
}
