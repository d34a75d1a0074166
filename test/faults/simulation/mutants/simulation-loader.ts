/**
 * Loads the simulation with the product as it is, or with a mutant's edits. A mutant gets its own copies of
 * the modules that it edits and of all that import them, under URLs that end in `?mutant=NAME`. It shares the
 * other modules, so one process serves all mutants.
 */
import { readFileSync } from 'node:fs';
import { registerHooks } from 'node:module';
import { transformSync } from 'esbuild';
import type * as Simulation from '../simulation.ts';
import { editedSources } from './apply-edit.ts';
import type { Mutant } from './mutant.ts';

const ENTRY = new URL('../simulation.ts', import.meta.url).href;
const QUERY = '?mutant=';
/** A mutant tests the judges of the simulation, so the product's own assertions must not catch it first. */
const WITHOUT_RULE_ASSERTIONS = { file: 'cluster/takeover-rules.ts', from: 'if (holds)', to: 'if (true)' };

export class SimulationLoader {
  /** For the URL of each module of the product and the simulation, the URLs of those that import it. */
  readonly #importers = new Map<string, Set<string>>();
  /** The JavaScript for each TypeScript text. Most mutants have copies of the same modules. */
  readonly #scripts = new Map<string, string>();

  private constructor() {}

  /** Only a process that has not imported the product yet can see which module imports which. */
  static async open(): Promise<SimulationLoader> {
    const loader = new SimulationLoader();
    const hooks = registerHooks({
      resolve: (specifier, context, next) => {
        const resolved = next(specifier, context);
        const importers = loader.#importers.get(resolved.url) ?? new Set();
        if (resolved.url !== ENTRY) importers.add(context.parentURL!);
        loader.#importers.set(resolved.url, importers);
        return resolved;
      },
    });
    await import(ENTRY).finally(() => hooks.deregister());
    return loader;
  }

  /** @throws Error if the mutant does not fit, or edits a module that the simulation does not import. */
  async load(mutant: Mutant | undefined): Promise<typeof Simulation> {
    if (mutant?.edits === undefined) return (await import(ENTRY)) as typeof Simulation;
    const edited = editedSources({ ...mutant, edits: [...mutant.edits, WITHOUT_RULE_ASSERTIONS] });
    const copied = this.#withImporters(edited.keys());
    const suffix = QUERY + mutant.name;
    const hooks = registerHooks({
      resolve: (specifier, context, next) => {
        const url = specifier.startsWith('.') ? new URL(specifier, context.parentURL).href : specifier;
        if (!url.startsWith('file:') || !this.#importers.has(url)) return next(specifier, context);
        return { url: copied.has(url) ? url + suffix : url, shortCircuit: true };
      },
      load: (url, context, next) => {
        if (!url.endsWith(suffix)) return next(url, context);
        const original = url.slice(0, -suffix.length);
        const text = edited.get(original) ?? readFileSync(new URL(original), 'utf8');
        return { format: 'module', source: this.#scriptOf(text), shortCircuit: true };
      },
    });
    return (await import(ENTRY).finally(() => hooks.deregister())) as typeof Simulation;
  }

  /** Returns these modules, and all that import one of them, directly or through others. */
  #withImporters(urls: Iterable<string>): ReadonlySet<string> {
    const found = new Set(urls);
    for (const url of found) {
      const importers = this.#importers.get(url);
      if (importers === undefined) throw new Error(`the simulation does not import ${url}`);
      for (const importer of importers) found.add(importer);
    }
    return found;
  }

  #scriptOf(text: string): string {
    const script = this.#scripts.get(text) ?? transformSync(text, { loader: 'ts' }).code;
    this.#scripts.set(text, script);
    return script;
  }
}
