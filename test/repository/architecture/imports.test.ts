import { readFileSync, readdirSync } from 'node:fs';
import { dirname, join, relative, resolve } from 'node:path';
import { expect } from 'chai';

const PROJECT = resolve(import.meta.dirname, '../../..');
const LIB = join(PROJECT, 'lib');

interface Import {
  readonly file: string;
  readonly folder: string;
  readonly specifier: string;
  readonly isTypeOnly: boolean;
}

const FILES = readdirSync(LIB, { recursive: true, encoding: 'utf8' })
  .filter((name) => name.endsWith('.ts'))
  .map((name) => join(LIB, name));

const IMPORTS: readonly Import[] = FILES.flatMap((file) => importsOf(file));
const LAZY_IMPORTS: readonly Import[] = FILES.flatMap((file) => lazyImportsOf(file));

/** Homes of libraries and of node: modules that reach the outside world. */
const HOMES: Readonly<Record<string, readonly string[]>> = {
  koa: ['http'],
  '@koa/cors': ['http'],
  '@koa/router': ['http'],
  'better-sqlite3': ['storage/sqlite', 'env'],
  'js-yaml': ['env'],
  chokidar: ['config'],
  winston: ['env/observe'],
  '@prometheus-io/client': ['env/observe'],
  commander: ['cli'],
  'chrono-node': ['cli'],
  'csv-parse': ['tools/import'],
  'cli-table3': ['cli'],
  'cli-progress': ['cli'],
  picocolors: ['env/observe'],
  'string-width': ['cli/terminal'],
  'lru-cache': ['redis'],
  aws4: ['s3'],
  saxes: ['s3'],
  '@peculiar/x509': ['tools/installer'],
  tar: ['tools/installer'],
  'abstract-level': ['client/adapters'],
  'express-session': ['client/adapters'],
  unstorage: ['client/adapters'],
  diff: ['console'],
  uplot: ['console'],
  'node:fs': [
    'tools/import',
    'tools/installer',
    'env',
    'storage/sqlite',
    'cli',
    'daemon/process',
    'http',
    'testing',
  ],
  'node:fs/promises': [
    'tools/*',
    'tools/installer',
    'redis/server',
    'env',
    'storage/sqlite',
    'cli',
    'testing',
  ],
  'node:http': ['env', 'http'],
  'node:https': ['env', 'http'],
  'node:tls': ['env', 'http', 'config', 'redis/import'],
  'node:net': [
    'env',
    'http',
    'cli/init',
    'tools/installer',
    'redis/gateway',
    'redis/server',
    'redis/import',
    'testing',
  ],
  'node:worker_threads': ['storage/sqlite', 'redis/evaluator/run'],
  'lua-redis-wasm': ['redis/evaluator/lua'],
  'node:child_process': ['tools/installer', 'redis/server', 'env', 'cli', 'testing'],
  'node:perf_hooks': ['env', 'tools/load-generator'],
};

/** An import of them makes every start load much that few need. Use `loadPackage`, `import()` or env/network/node-http. */
const COSTLY = [
  '@peculiar/x509',
  'aws4',
  'cli-progress',
  'cli-table3',
  'saxes',
  'string-width',
  'tar',
  'node:http',
  'node:https',
];

/**
 * Calls that reach past the four interfaces of env. The folders are the libraries' own insides, and the
 * client and the console, which run where env does not.
 */
const BANNED_CALLS: readonly { readonly pattern: RegExp; readonly except: readonly string[] }[] = [
  {
    pattern: /\bDate\.now\(|\bnew Date\(\)/,
    except: ['env', 'client/time', 'client/adapters', 'console'],
  },
  { pattern: /\bperformance\.now\(/, except: ['env', 'storage/sqlite', 'client/time'] },
  { pattern: /\bprocess\.hrtime\b/, except: ['env'] },
  {
    pattern: /(?<![.\w])set(Timeout|Interval|Immediate)\(/,
    except: ['env', 'cli', 'client/time', 'client/adapters', 'console', 'testing'],
  },
  { pattern: /\bAbortSignal\.timeout\(/, except: ['console'] },
  { pattern: /timers\/promises/, except: [] },
  {
    pattern: /\bMath\.random\(|\brandomBytes\(|\brandomUUID\(|\brandomInt\(|\bgetRandomValues\(/,
    except: ['env', 'client/*', 'client/calls', 'client/routing', 'console'],
  },
  { pattern: /\bprocess\.(exit|on|once|kill)\(/, except: ['cli', 'tools/*', 'daemon/process', 'testing'] },
  { pattern: /\b(deflate|inflate|gzip|gunzip|brotliCompress|brotliDecompress)\(/, except: [] },
  { pattern: /(?<![.\w])fetch\(/, except: ['testing'] },
];

/** The files outside the command line and the console that import lib/redis, and why. */
const REDIS_IMPORTERS = {
  'daemon/start-served-node.ts': 'assembles a node',
};

describe('the architecture', () => {
  const allowed = tableOfImports();

  it('names every folder of lib in its table, and no other', () => {
    expect([...allowed.keys()].filter((folder) => !folder.includes('/'))).to.have.members(foldersIn(LIB));
  });

  it('holds: every folder imports only what the table in ARCHITECTURE.md allows', () => {
    const inside = [...IMPORTS, ...LAZY_IMPORTS].filter((each) => each.specifier.startsWith('.'));
    expect(inside.length).to.be.greaterThan(300);
    const wrong = inside.filter((each) => {
      const target = resolve(dirname(each.file), each.specifier);
      if ([undefined, each.folder].includes(folderOf(target))) return false;
      const [, rule] = [...allowed].findLast(([folder]) => isIn(each.file, [folder]))!;
      return !(
        rule.everything ||
        isIn(target, rule.folders) ||
        (each.isTypeOnly && isIn(target, rule.typesOf))
      );
    });
    expect(wrong.map(shown)).to.deep.equal([]);
  });

  it('keeps Redis support out of the core', () => {
    const importers = [...IMPORTS, ...LAZY_IMPORTS]
      .filter(({ folder }) => !['redis', 'cli', 'console'].includes(folder))
      .filter(({ file, specifier }) => isIn(resolve(dirname(file), specifier), ['redis']))
      .map(({ file }) => relative(LIB, file));
    expect([...new Set(importers)]).to.have.members(Object.keys(REDIS_IMPORTERS));
  });

  it('has no circle of imports', () => {
    expect(findCircle(IMPORTS, (file) => relative(PROJECT, file))).to.deep.equal([]);
  });

  it('has no circle between the folders of lib', () => {
    expect(findCircle([...IMPORTS, ...LAZY_IMPORTS], (file) => folderOf(file) ?? file)).to.deep.equal([]);
  });

  for (const [folder, layers] of tableOfLayers()) {
    it(`has a place in the order for each subfolder of ${folder}`, () => {
      expect(layers).to.have.members(foldersIn(join(LIB, folder)));
    });

    it(`stacks the subfolders of ${folder}, so that none imports a higher one`, () => {
      const layerOf = (file: string): number =>
        layers.findIndex((layer) => isIn(file, [`${folder}/${layer}`]));
      const wrong = IMPORTS.filter(
        ({ file, specifier }) =>
          layerOf(file) >= 0 && layerOf(resolve(dirname(file), specifier)) > layerOf(file),
      );
      expect(wrong.map(shown)).to.deep.equal([]);
    });
  }

  it('opens epochs in one place, which claims them first', () => {
    const callers = FILES.filter((file) => readFileSync(file, 'utf8').includes('.openEpoch('));
    expect(callers.map((file) => relative(LIB, file))).to.deep.equal(['cluster/epochs/succession.ts']);
  });

  it('lets the Redis gateway use only the public client, and its own two clients', () => {
    const ofClient = IMPORTS.filter(
      ({ file, specifier }) => isIn(file, ['redis/gateway']) && specifier.includes('/client/'),
    );
    expect([...new Set(ofClient.map(({ specifier }) => specifier.split('/client/')[1]))]).to.have.members([
      'index.ts',
      'gateway-client.ts',
      'watch-client.ts',
    ]);
  });

  it('gives each library one home', () => {
    const wrong = IMPORTS.filter((each) => {
      const homes = HOMES[packageOf(each.specifier)];
      return homes !== undefined && !isIn(each.file, homes);
    });
    expect(wrong.map(shown)).to.deep.equal([]);
  });

  it('imports nothing that every start would pay for, but types', () => {
    const wrong = IMPORTS.filter(({ specifier, isTypeOnly }) => !isTypeOnly && COSTLY.includes(specifier));
    expect(wrong.map(shown)).to.deep.equal([]);
  });

  it('starts a node without the code that runs Redis commands', () => {
    const entries = ['cli/main', 'cli/commands/serve', 'daemon/start-served-node', 'embedded/embedded-node'];
    const loaded = filesLoadedBy(entries.map((entry) => join(LIB, `${entry}.ts`)));
    expect(loaded).to.include(join(LIB, 'services/write-service.ts'));
    const needed = ['redis/protocol', 'redis/routes', 'redis/primary', 'redis/queue-monitor'];
    const wrong = loaded.filter(
      (file) => isIn(file, ['redis/primary/commands']) || (isIn(file, ['redis']) && !isIn(file, needed)),
    );
    expect(wrong.map((file) => relative(LIB, file))).to.deep.equal([]);
  });

  it("loads AWS's packages only on demand", () => {
    const wrong = IMPORTS.filter(({ specifier }) => /^@(aws-sdk|smithy)\//.test(specifier));
    expect(wrong.map(shown)).to.deep.equal([]);
  });

  it('uses every dependency, and no package that is not one', () => {
    const manifest = JSON.parse(readFileSync(join(PROJECT, 'package.json'), 'utf8')) as Record<
      'dependencies' | 'peerDependencies',
      Record<string, string>
    >;
    const used = new Set(
      [...IMPORTS, ...LAZY_IMPORTS]
        .map((each) => packageOf(each.specifier))
        .filter((name) => !name.startsWith('.') && !name.startsWith('node:')),
    );
    expect([...used].toSorted()).to.deep.equal(
      Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies }).toSorted(),
    );
  });

  for (const { pattern, except } of BANNED_CALLS) {
    it(`keeps ${pattern.source} ${except.length === 0 ? 'out of lib' : `within ${except.join(', ')}`}`, () => {
      const wrong = FILES.filter(
        (file) => !isIn(file, except) && pattern.test(withoutComments(readFileSync(file, 'utf8'))),
      );
      expect(wrong.map((file) => relative(PROJECT, file))).to.deep.equal([]);
    });
  }

  it('keeps state out of modules: several nodes live in one process', () => {
    const wrong = FILES.filter(
      (file) => /^(export )?(let|var) /m.test(readFileSync(file, 'utf8')) && folderOf(file) !== 'cli',
    );
    expect(wrong.map((file) => relative(PROJECT, file))).to.deep.equal([]);
  });
});

interface Rule {
  readonly folders: readonly string[];
  readonly typesOf: readonly string[];
  readonly everything: boolean;
}

/** Returns the rows of a table in ARCHITECTURE.md: the document is the rule. */
function rowsOf(heading: string): readonly (readonly [folder: string, list: string])[] {
  const paragraphs = readFileSync(join(PROJECT, 'ARCHITECTURE.md'), 'utf8').split('\n\n');
  const table = paragraphs.find((paragraph) => paragraph.startsWith(heading))!;
  return [...table.matchAll(/^\| ([a-z\d/-]+) \| (.+) \|$/gm)]
    .slice(1)
    .map(([, folder, list]) => [folder!, list!]);
}

/** Returns the subfolders of each folder that has an order, from the lowest to the highest. */
function tableOfLayers(): ReadonlyMap<string, readonly string[]> {
  return new Map(rowsOf('| folder | subfolders').map(([folder, list]) => [folder, list.split(', ')]));
}

function tableOfImports(): ReadonlyMap<string, Rule> {
  return new Map(
    rowsOf('| folder | may import |').map(([folder, list]) => [
      folder,
      {
        folders: list.split(', '),
        typesOf: [...list.matchAll(/(\S+) as types/g)].map((match) => match[1]!),
        everything: list === 'everything',
      },
    ]),
  );
}

function foldersIn(directory: string): string[] {
  return readdirSync(directory, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map((entry) => entry.name);
}

function importsOf(file: string): Import[] {
  const text = withoutComments(readFileSync(file, 'utf8'));
  const statements = text.matchAll(/^\s*(?:import|export)\s+(type\s+)?(?:[^'";]*?\sfrom\s+)?'([^']+)'/gm);
  return [...statements].map((match) => ({
    file,
    folder: folderOf(file)!,
    specifier: match[2]!,
    isTypeOnly: match[1] !== undefined,
  }));
}

/** Returns what a file loads with `import()`. */
function lazyImportsOf(file: string): Import[] {
  const calls = withoutComments(readFileSync(file, 'utf8')).matchAll(/(?<!typeof )\bimport\('([^']+)'\)/g);
  return [...calls].map((match) => ({
    file,
    folder: folderOf(file)!,
    specifier: match[1]!,
    isTypeOnly: false,
  }));
}

function folderOf(path: string): string | undefined {
  const inside = relative(LIB, path);
  return inside.startsWith('..') ? undefined : inside.split('/')[0];
}

/** A folder includes its subfolders, unless it ends with a star. */
function isIn(file: string, folders: readonly string[]): boolean {
  const path = relative(LIB, file);
  return folders.some((folder) => path.startsWith(`${folder}/`) || folder === `${dirname(path)}/*`);
}

/** Returns the entries, and all files that Node.js loads with them. */
function filesLoadedBy(entries: readonly string[]): string[] {
  const loaded = new Set(entries);
  for (const file of loaded) {
    for (const { specifier, isTypeOnly } of IMPORTS.filter((each) => each.file === file)) {
      if (!isTypeOnly && specifier.startsWith('.')) loaded.add(resolve(dirname(file), specifier));
    }
  }
  return [...loaded];
}

/** Returns the parts, such as files or folders, of one circle of imports, if any. Imports of types count. */
function findCircle(imports: readonly Import[], partOf: (file: string) => string): readonly string[] {
  const edges = imports
    .filter(({ specifier }) => specifier.startsWith('.'))
    .map(({ file, specifier }) => ({ from: partOf(file), to: partOf(resolve(dirname(file), specifier)) }))
    .filter(({ from, to }) => from !== to);
  const edgesFrom = Map.groupBy(edges, ({ from }) => from);
  const cleared = new Set<string>();
  const visit = (part: string, path: readonly string[]): readonly string[] => {
    if (path.includes(part)) return path.slice(path.indexOf(part));
    if (cleared.has(part)) return [];
    for (const { to } of edgesFrom.get(part) ?? []) {
      const circle = visit(to, [...path, part]);
      if (circle.length > 0) return circle;
    }
    cleared.add(part);
    return [];
  };
  return [...edgesFrom.keys()].map((part) => visit(part, [])).find((circle) => circle.length > 0) ?? [];
}

function packageOf(specifier: string): string {
  if (specifier.startsWith('.') || specifier.startsWith('node:')) return specifier;
  return specifier
    .split('/')
    .slice(0, specifier.startsWith('@') ? 2 : 1)
    .join('/');
}

function withoutComments(text: string): string {
  return text.replaceAll(/\/\*[\s\S]*?\*\//g, '').replaceAll(/(^|\s)\/\/.*$/gm, '$1');
}

function shown({ file, specifier }: Import): string {
  return `${relative(PROJECT, file)} imports ${specifier}`;
}
