import { readFileSync } from 'node:fs';

/** The first bytes of a 64-bit executable, and where and how its header names the processor. */
const FORMATS = [
  { system: 'linux', magic: '7f454c46', offset: 18, processors: { '3e00': 'x64', b700: 'arm64' } },
  { system: 'darwin', magic: 'cffaedfe', offset: 4, processors: { '0700': 'x64', '0c00': 'arm64' } },
] as const;

/** Returns the platform for which a binary is compiled, such as `linux-arm64`. */
export function platformOfExecutable(path: string): string {
  const bytes = readFileSync(path);
  const format = FORMATS.find(({ magic }) => bytes.toString('hex', 0, 4) === magic);
  if (format === undefined) throw new Error(`${path} is neither an ELF nor a Mach-O file`);
  const processors: Readonly<Record<string, string>> = format.processors;
  return `${format.system}-${processors[bytes.toString('hex', format.offset, format.offset + 2)]}`;
}
