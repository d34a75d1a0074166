type Target = string | null | { readonly [condition: string]: Target };

export interface Manifest {
  readonly version: string;
  readonly bin?: Readonly<Record<string, string>>;
  readonly exports?: Readonly<Record<string, Target>>;
}

/** Describes the programs and entry points in package.json. The declarations cover what these export. */
export function* exportFacts({ bin = {}, exports = {} }: Manifest): Generator<string> {
  for (const name of Object.keys(bin)) yield `bin ${name}`;
  for (const [path, target] of Object.entries(exports)) yield* conditionFacts(`export ${path}`, target);
}

function* conditionFacts(subject: string, target: Target): Generator<string> {
  if (target === null) return;
  if (typeof target === 'string') return yield subject;
  for (const [condition, inner] of Object.entries(target)) {
    yield* conditionFacts(condition === 'default' ? subject : `${subject} for ${condition}`, inner);
  }
}
