import { expect } from 'chai';
import { archiveNoteOf } from '../../lib/console/archive-note.ts';
import type { ArchiveStatus } from '../../lib/protocol/archive-document.ts';

const SINCE = '2027-01-05T09:30:00.000Z';
const COMPLETE: ArchiveStatus = {
  url: 's3://backups/shop',
  ageMs: 0,
  position: '1.c04d-42',
  restorableSince: SINCE,
  snapshotAt: SINCE,
  gapCount: 0,
  sizeBytes: 1_000,
  error: null,
};

describe("the console's note on the archive", () => {
  it('is empty without an archive', () => {
    expect(archiveNoteOf(null).text).to.equal('');
  });

  it('names the archive and the times that it covers', () => {
    expect(archiveNoteOf(COMPLETE)).to.deep.equal({
      text: `Archive: s3://backups/shop\nIt reaches from ${new Date(SINCE).toLocaleString('sv')} to now.`,
      tone: 'good',
    });
  });

  const cases: readonly (readonly [Partial<ArchiveStatus>, string, string])[] = [
    [{ ageMs: 4_200 }, 'to 5 s ago', 'good'],
    [{ ageMs: 360_000 }, 'to 6 min ago', 'bad'],
    [{ ageMs: 10_800_000 }, 'to 3 h ago', 'bad'],
    [{ restorableSince: null, position: null }, 'no complete snapshot yet', ''],
    [{ restorableSince: null }, 'reaches to 1.c04d-42', ''],
    [{ restorableSince: null, position: null, isListed: false }, 'not listed it yet', ''],
    [{ gapCount: 1 }, 'run shiplog archive list', 'bad'],
    [{ error: 'the bucket does not exist' }, 'the bucket does not exist', 'bad'],
  ];
  for (const [change, words, tone] of cases) {
    it(`says "${words}" for ${JSON.stringify(change)}`, () => {
      const note = archiveNoteOf({ ...COMPLETE, ...change });
      expect(note.text).to.contain(words);
      expect(note.tone).to.equal(tone);
    });
  }
});
