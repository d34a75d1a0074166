/** Runs this checkout's TypeScript compiler, with this checkout's options, on chosen files. */
import { execFile } from 'node:child_process';
import { mkdtempDisposableSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { API, type Project } from 'typescript/unstable/sync';

const ROOT = resolve(import.meta.dirname, '../../../..');
/** The compiler is a Go program. With one thread and few collections, it takes far less CPU time. */
const GO_VARIABLES = { GOMAXPROCS: '1', GOGC: 'off', GOMEMLIMIT: '1GiB' };

export class Compiler implements Disposable {
  readonly #scratch = mkdtempDisposableSync(join(tmpdir(), 'shiplog-declarations-'));
  /** Files in this temporary directory can import the checkout's dependencies. */
  readonly directory = this.#scratch.path;
  #api: API | undefined;

  constructor() {
    symlinkSync(join(ROOT, 'node_modules'), join(this.directory, 'node_modules'));
    this.write('package.json', JSON.stringify({ type: 'module' }));
  }

  /** Writes a file into `directory`, and returns its path. */
  write(name: string, text: string): string {
    const path = join(this.directory, name);
    writeFileSync(path, text);
    return path;
  }

  /** Writes the declarations of the sources, and of all that they import, into `directory`. */
  async emitDeclarations(sources: readonly string[], rootDir: string): Promise<void> {
    const options = { noCheck: true, emitDeclarationOnly: true, removeComments: true };
    const config = this.#configure(sources, { ...options, rootDir, outDir: this.directory });
    const tsc = join(ROOT, 'node_modules/typescript/bin/tsc');
    await promisify(execFile)(process.execPath, [tsc, '--project', config, '--singleThreaded'], {
      env: { ...process.env, ...GO_VARIABLES },
    });
  }

  /** Loads files for questions about their syntax and types. Each compiler opens one project. */
  open(files: readonly string[]): Project {
    const config = this.#configure(files, {
      rootDir: '.',
      declaration: false,
      skipLibCheck: false,
      noUnusedLocals: false,
    });
    this.#api = startApi(this.directory);
    return this.#api.updateSnapshot({ openProjects: [config] }).getProject(config)!;
  }

  [Symbol.dispose](): void {
    this.#api?.close();
    this.#scratch.remove();
  }

  #configure(files: readonly string[], compilerOptions: object): string {
    const config = { extends: join(ROOT, 'tsconfig.build.json'), compilerOptions, files, include: [] };
    return this.write('tsconfig.json', JSON.stringify(config));
  }
}

/** `API` has no option for the environment of its process, which therefore inherits the variables. */
function startApi(cwd: string): API {
  const { env } = process;
  process.env = { ...env, ...GO_VARIABLES };
  try {
    return new API({ cwd });
  } finally {
    process.env = env;
  }
}
