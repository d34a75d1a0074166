/** The settings that config/docker/Dockerfile gives a container. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

export const PROJECT = join(import.meta.dirname, '../../..');

const DOCKERFILE = readFileSync(join(PROJECT, 'config/docker/Dockerfile'), 'utf8').replaceAll('\\\n', '');

export const IMAGE = {
  variables: Object.fromEntries(instructionsNamed('ENV').map((pair) => pair.split('=') as [string, string])),
  port: instructionsNamed('EXPOSE')[0]!,
  entrypoint: commandOf('ENTRYPOINT'),
  command: commandOf('CMD'),
  /** The command of the health check, with the paths of this checkout. */
  healthCheck: commandOf('HEALTHCHECK').map((word) => word.replace('/opt/shiplog', PROJECT)),
};

/** Returns the arguments of each instruction with this name. */
export function instructionsNamed(name: string): readonly string[] {
  return DOCKERFILE.split('\n')
    .filter((line) => line.startsWith(`${name} `))
    .map((line) => line.slice(name.length + 1));
}

/** Reads a command in exec form. It throws on the shell form, whose shell would keep signals from the node. */
function commandOf(name: string): readonly string[] {
  const [instruction = ''] = instructionsNamed(name);
  return JSON.parse(instruction.slice(instruction.indexOf('['))) as string[];
}
