/** Writes the files and folders of `shiplog init`. Most hold secrets, so only their owner may read them. */
import { mkdir, mkdtemp, readFile, rename, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';

/** Maps the names of files to their content. */
export type Files = Readonly<Record<string, string | Uint8Array>>;

/** Creates files, and their folder if it is missing. It fails rather than overwrite a file. */
export async function createFiles(directory: string, files: Files): Promise<void> {
  await mkdir(directory, { recursive: true, mode: 0o700 });
  for (const [name, content] of Object.entries(files)) {
    const mode = name.endsWith('.sh') ? 0o700 : 0o600;
    await writeFile(join(directory, name), content, { flag: 'wx', mode, flush: true });
  }
}

/** Replaces each file in one step, so that an interruption leaves either its old or its new content. */
export async function replaceFiles(directory: string, files: Files): Promise<void> {
  await withScratchFolder(join(directory, 'new'), async (scratch) => {
    await createFiles(scratch, files);
    for (const name of Object.keys(files)) await rename(join(scratch, name), join(directory, name));
  });
}

/** Creates a folder that appears only once `fill` has succeeded. It never replaces a folder with content. */
export async function createFolder(path: string, fill: (directory: string) => Promise<void>): Promise<void> {
  await mkdir(dirname(path), { recursive: true, mode: 0o700 });
  await withScratchFolder(path, async (scratch) => {
    await fill(scratch);
    await rename(scratch, path);
  });
}

/** Runs `work` with a temporary folder beside `path`, and removes that folder afterwards. */
export async function withScratchFolder<Result>(
  path: string,
  work: (directory: string) => Promise<Result>,
): Promise<Result> {
  const scratch = await mkdtemp(`${path}.part-`);
  try {
    return await work(scratch);
  } finally {
    await rm(scratch, { recursive: true, force: true });
  }
}

export async function readFiles(directory: string, names: readonly string[]): Promise<Files> {
  const files: Record<string, Uint8Array> = {};
  for (const name of names) files[name] = await readFile(join(directory, name));
  return files;
}

export function jsonText(value: object): string {
  return `${JSON.stringify(value, undefined, 2)}\n`;
}
