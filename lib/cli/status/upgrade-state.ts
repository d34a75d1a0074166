/** Judges from the nodes' statuses how far an upgrade has come. This module is pure. */
import type { StatusDocument } from '../../client/admin/status-document.ts';
import type { NodeAnswer } from './status-survey.ts';

/** Returns the names of the formats that wait for `shiplog upgrade finish` on any node. */
export function waitingFormats(answers: readonly NodeAnswer[]): readonly string[] {
  return [...new Set(answers.flatMap(({ status }) => status?.formats?.waiting ?? []))];
}

/** Returns the reasons not to finish an upgrade yet. */
export function obstaclesToFinish(answers: readonly NodeAnswer[]): readonly string[] {
  const obstacles = answers.flatMap(({ url, status, error }) => {
    if (status === null) return [`${url} may have older followers, and gives no status (${error})`];
    const olderNodes = status.formats?.olderNodes ?? [];
    return olderNodes.map((name) => `${name} was last seen with an earlier release`);
  });
  return [...new Set(obstacles)];
}

/** Returns the reasons for which the primary itself refuses to finish, so that `--force` does not help. */
export function obstaclesOfPrimary({ formats, members, followers }: StatusDocument): readonly string[] {
  const readers = [...members, ...followers.filter(({ connected }) => connected)];
  return (formats?.olderNodes ?? [])
    .filter((name) => readers.some((reader) => reader.name === name))
    .map((name) => `${name} has an earlier release, and even --force does not leave it behind`);
}

export function remarksOnUpgrade(answers: readonly NodeAnswer[]): readonly string[] {
  if (waitingFormats(answers).length === 0) return [];
  return [
    'the cluster keeps the formats of an earlier release: once all nodes, gateways and commands ' +
      'are upgraded and you will not go back, run shiplog upgrade finish',
  ];
}
