/** Describes the archive in a few sentences. Only a primary reports on its archive. */
import type { ArchiveStatus } from '../protocol/archive-document.ts';
import { localTime } from './formats.ts';

export interface ArchiveNote {
  readonly text: string;
  readonly tone: 'good' | 'bad' | '';
}

/** The age from which an archive counts as behind, as in the alert rule `ShiplogArchiveBehind`. */
const BEHIND_MS = 300_000;

export function archiveNoteOf(archive: ArchiveStatus | null): ArchiveNote {
  if (archive === null) return { text: '', tone: '' };
  const { url, ageMs, restorableSince, gapCount, error } = archive;
  const text = [
    `Archive: ${url}`,
    reachOf(archive),
    gapCount > 0 && 'Some times cannot be restored: run shiplog archive list.',
    error !== null && `The archive has a problem: ${error}`,
  ]
    .filter((line) => line !== false)
    .join('\n');
  if (error !== null || gapCount > 0 || ageMs > BEHIND_MS) return { text, tone: 'bad' };
  return { text, tone: restorableSince === null ? '' : 'good' };
}

function reachOf({ isListed, position, restorableSince, ageMs }: ArchiveStatus): string {
  if (isListed === false) return 'The primary has not listed it yet.';
  if (restorableSince === null && position !== null) {
    return `It reaches to ${position}, and waits for a new snapshot.`;
  }
  if (restorableSince === null) return 'It has no complete snapshot yet.';
  const end = ageMs === 0 ? 'now' : `${readableAge(ageMs)} ago`;
  return `It reaches from ${localTime(restorableSince)} to ${end}.`;
}

function readableAge(ageMs: number): string {
  const seconds = Math.ceil(ageMs / 1_000);
  if (seconds < 120) return `${seconds} s`;
  const minutes = Math.round(seconds / 60);
  return minutes < 120 ? `${minutes} min` : `${Math.round(minutes / 60)} h`;
}
