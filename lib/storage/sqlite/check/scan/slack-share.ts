/** Estimates how much smaller a vacuum would make a file, from a sample of its pages. */
import { BtreePage } from './btree-page.ts';
import { PAGE_BYTES, type PageFile, ROLE } from './page-file.ts';

/** The estimate is then within about three hundredths. */
const SAMPLE_PAGES = 1024;
/** Multiples of this number spread evenly over the file, and never fall in step with a pattern in its pages. */
const GOLDEN_RATIO = (1 + Math.sqrt(5)) / 2;

/** @throws UnexpectedContent */
export function slackShareOf(file: PageFile): number {
  let slackBytes = 0;
  for (let sample = 0; sample < SAMPLE_PAGES; sample += 1) {
    const number = 1 + Math.floor(((sample * GOLDEN_RATIO) % 1) * file.pageCount);
    const { role } = file.pointerOf(number);
    if (role === ROLE.child) slackBytes += slackBytesOf(new BtreePage(number, file.page(number)));
  }
  return slackBytes / (SAMPLE_PAGES * PAGE_BYTES);
}

/** Returns the unused bytes of a page that more cells of its average size could fill. */
function slackBytesOf(page: BtreePage): number {
  const unused = page.checkLayout();
  let unusedBytes = 0;
  for (let at = 0; at < unused.length; at += 2) unusedBytes += unused[at + 1]! - unused[at]!;
  return unusedBytes - (unusedBytes % ((PAGE_BYTES - unusedBytes) / page.cellCount));
}
