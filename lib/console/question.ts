/**
 * Asks the user to confirm an action. A click answers only the question that the user has had time to see: a dialog
 * may open under the pointer between the two clicks of a double click.
 */
import { byId } from './page.ts';

/** A question that follows a confirmed one can't be confirmed for this long. A tap has no click count. */
const PAUSE_MS = 700;

/**
 * `verb` is the label of the confirming button. The browser's Back button can raise a second question, which replaces
 * the first. The first then counts as declined.
 */
export async function ask(question: string, verb: string): Promise<boolean> {
  const dialog = byId('dialog', 'question');
  const agree = byId('button', 'agree');
  const text = new Text(question);
  byId('h2', 'question-text').replaceChildren(text);
  agree.textContent = verb;
  dialog.returnValue = '';
  dialog.showModal();
  await new Promise((resolve) => dialog.addEventListener('close', resolve, { once: true }));
  if (!text.isConnected || dialog.returnValue !== 'yes') return false;
  agree.disabled = true;
  setTimeout(() => (agree.disabled = false), PAUSE_MS);
  return true;
}

/** Makes a double click count once on each button that writes or answers. */
export function ignoreRepeatedClicks(): void {
  const onClick = (event: MouseEvent): void => {
    const button = (event.target as Element).closest('button');
    if (event.detail < 2 || !button?.matches('.writes, .main, #question *')) return;
    event.preventDefault();
    event.stopPropagation();
  };
  addEventListener('click', onClick, { capture: true });
}
