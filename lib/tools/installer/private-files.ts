/**
 * Writes the files and folders of `shiplog init`. Most hold secrets, so only their owner may read them. Each change
 * is synced with its folder, because the CA's key and the tokens can't be made again after a power cut.
 */
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, open, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { ABANDONED_AFTER_MS, removeLeftovers } from '../leftovers.ts';

/** Maps the names of files to their content. */
export type Files = Readonly<Record<string, string | Uint8Array>>;

/** Creates files, and their folder if it is missing. It fails rather than overwrite a file. */
export async function createFiles(directory: string, files: Files): Promise<void> {
  await ensureFolder(directory);
  for (const [name, content] of Object.entries(files)) {
    const mode = name.endsWith('.sh') ? 0o700 : 0o600;
    await writeFile(join(directory, name), content, { flag: 'wx', mode, flush: true });
  }
  await syncFolder(directory);
}

/** Replaces each file in one step, so that an interruption leaves either its old or its new content. */
export async function replaceFiles(directory: string, files: Files): Promise<void> {
  await withScratchFolder(join(directory, 'new'), async (scratch) => {
    await createFiles(scratch, files);
    for (const name of Object.keys(files)) await rename(join(scratch, name), join(directory, name));
  });
  await syncFolder(directory);
}

/** Creates a folder that appears only once `fill` has succeeded. It never replaces a folder with content. */
export async function createFolder(path: string, fill: (directory: string) => Promise<void>): Promise<void> {
  await ensureFolder(dirname(path));
  await withScratchFolder(path, async (scratch) => {
    await fill(scratch);
    await rename(scratch, path);
  });
  await syncFolder(dirname(path));
}

/** Removes a file or a folder, if it exists. */
export async function removePath(path: string): Promise<void> {
  if (!existsSync(path)) return;
  await rm(path, { recursive: true });
  await syncFolder(dirname(path));
}

/**
 * Runs `work` with a temporary folder beside `path`, and removes that folder afterwards. It also removes the
 * folders of killed runs, which may hold keys.
 */
export async function withScratchFolder<Result>(
  path: string,
  work: (directory: string) => Promise<Result>,
): Promise<Result> {
  const scratch = await mkdtemp(`${path}.part-`);
  try {
    const isScratch = (name: string): boolean => /^(.*)\.part-\w{6}$/.exec(name)?.[1] === basename(path);
    await removeLeftovers(dirname(path), isScratch, (await stat(scratch)).mtimeMs - ABANDONED_AFTER_MS);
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

async function ensureFolder(path: string): Promise<void> {
  const parent = dirname(path);
  if (parent === path || existsSync(path)) return;
  await ensureFolder(parent);
  await mkdir(path, { recursive: true, mode: 0o700 });
  await syncFolder(parent);
}

async function syncFolder(path: string): Promise<void> {
  const folder = await open(path, 'r');
  try {
    await folder.sync();
  } catch (error) {
    // Some file systems of workstations, such as a virtual machine's shared folders, can't sync a folder.
    if ((error as NodeJS.ErrnoException).code !== 'EINVAL') throw error;
  } finally {
    await folder.close();
  }
}
