/** Collects the declarations of all that a checkout's package exports. */
import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { Compiler } from './compiler.ts';
import { DeclarationBundle } from './declaration-bundle.ts';

interface Manifest {
  readonly exports?: Readonly<Record<string, string | { readonly default: string }>>;
}

/** Returns one declaration file. It exports a namespace for each entry, such as `shiplog_client`. */
export async function declarationsOf(checkout: string): Promise<string> {
  const entries = packageEntries(checkout);
  if (entries.length === 0) return 'export {};\n';

  using compiler = new Compiler();
  const lib = resolve(checkout, 'lib');
  const sources = entries.map(({ module }) => join(lib, `${module}.ts`));
  await compiler.emitDeclarations(sources, lib);

  const emitted = entries.map(({ name, module }) => ({
    name,
    file: join(compiler.directory, `${module}.d.ts`),
  }));
  const project = compiler.open(emitted.map(({ file }) => file));
  return new DeclarationBundle(project, compiler.directory, emitted).toString();
}

/** Lists the entries of package.json. A `module` is a path under `lib/`, without its ending. */
function packageEntries(checkout: string): { name: string; module: string }[] {
  const { exports = {} } = JSON.parse(readFileSync(join(checkout, 'package.json'), 'utf8')) as Manifest;
  return Object.entries(exports)
    .filter(([subpath]) => subpath !== './package.json')
    .map(([subpath, target]) => ({
      name: join('shiplog', subpath).replaceAll(/\W/g, '_'),
      module: (typeof target === 'string' ? target : target.default).replaceAll(/^\.\/dist\/|\.js$/g, ''),
    }));
}
