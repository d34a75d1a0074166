/** Says how far back the archive reaches, and warns if it falls behind or has gaps. */
import { counted } from '../../base/counted.ts';
import { takesWrites } from '../../client/admin/find-primary.ts';
import { type ArchiveStatus, type EncryptionStatus, PLAIN } from '../../protocol/archive-document.ts';
import { commandLine } from '../../env/observe/command-line.ts';
import { localTime } from '../terminal/local-time.ts';
import { readableBytes, readableDuration } from '../../base/readable-units.ts';
import type { NodeAnswer } from './status-survey.ts';

/** Returns one warning for each problem of the archive. Without an archive there is none. */
export function remarksOnArchive(answers: readonly NodeAnswer[]): readonly string[] {
  const archive = archiveOf(answers);
  if (archive === undefined) return [];
  const { url, error, ageMs, position, gapCount } = archive;
  const remarks: string[] = [];
  if (archive.foundingWarning !== undefined) remarks.push(archive.foundingWarning);
  if (error !== null) {
    const lack = ageMs === 0 ? '' : `, and it lacks the writes of the last ${readableDuration(ageMs)}`;
    remarks.push(`the archive has a problem${lack}: ${error}`);
    remarks.push('  writes continue, and the primary retries automatically');
  } else if (position === null && archive.isListed !== false) {
    remarks.push(`nothing can be restored from ${url} yet: its first snapshot is under way`);
  }
  if (gapCount > 0) {
    remarks.push(
      `the archive has ${counted(gapCount, 'gap')}; to see which times can be restored: ` +
        commandLine(['shiplog', 'archive', 'list', url], {}),
    );
  }
  return archive.encryption === undefined ? remarks : [...remarks, ...remarksOnKeys(archive.encryption)];
}

function remarksOnKeys({ keyId, oldKeys, rejectedCount }: EncryptionStatus): readonly string[] {
  const remarks = oldKeys.map(({ id, objectCount, isNeeded }) => {
    const entry = id === PLAIN ? `the line "${PLAIN}"` : `the key ${id}`;
    const leftovers =
      objectCount === 0 ? '' : `; the store has not yet deleted its ${counted(objectCount, 'old object')}`;
    return isNeeded
      ? `the archive still needs ${entry}: ${counted(objectCount, 'object')} to encrypt with the key ${keyId}`
      : `the archive no longer needs ${entry}: remove it from the key file, as \`shiplog init retire-archive-keys\` does${leftovers}`;
  });
  if (rejectedCount === 0) return remarks;
  return [
    ...remarks,
    `the archive ignores ${counted(rejectedCount, 'object')} in plain text, with a forged name or under an unknown key: delete what a key change has left, or find out who writes to it`,
  ];
}

/** Returns a line about an archive that works, or undefined if there is no such archive. */
export function archiveSummary(answers: readonly NodeAnswer[]): string | undefined {
  const archive = archiveOf(answers);
  if (archive === undefined || archive.error !== null || archive.restorableSince === null) return undefined;
  const { url, restorableSince, ageMs, sizeBytes, encryption } = archive;
  const key = encryption === undefined ? '' : `, encrypted with the key ${encryption.keyId}`;
  const end = ageMs === 0 ? 'now' : `${readableDuration(ageMs)} ago`;
  return `the archive covers the time from ${localTime(restorableSince)} to ${end}: ${readableBytes(sizeBytes)} in ${url}${key}`;
}

function archiveOf(answers: readonly NodeAnswer[]): ArchiveStatus | undefined {
  const statuses = answers.flatMap(({ status }) => (status === null ? [] : [status]));
  return statuses.find(takesWrites)?.archive ?? undefined;
}
