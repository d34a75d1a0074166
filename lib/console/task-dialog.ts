import type { Access } from './access.ts';
import { addressOfKey, formatAddress } from './address.ts';
import { byId, link, say } from './page.ts';

/** A dialog that reads from the node. A new task, or closing the dialog, aborts the task that is running. */
export class TaskDialog {
  readonly note: HTMLElement;
  readonly #access: Access;
  readonly #dialog: HTMLDialogElement;
  readonly #reword: ((reason: string) => string) | undefined;
  #running: AbortController | undefined;

  /** @param reword changes the reason of a failure before the note shows it. */
  constructor(access: Access, id: string, reword?: (reason: string) => string) {
    this.#reword = reword;
    this.#access = access;
    this.#dialog = byId('dialog', id);
    this.note = byId('p', `${id}-note`);
    // The event comes late, so the user may have opened the dialog again.
    this.#dialog.addEventListener('close', () => this.isOpen || this.stop());
  }

  get isOpen(): boolean {
    return this.#dialog.open;
  }

  get isBusy(): boolean {
    return this.#running !== undefined;
  }

  open(title?: string): void {
    if (title !== undefined) this.setTitle(title);
    this.#dialog.showModal();
  }

  setTitle(title: string): void {
    this.#dialog.querySelector('h2')!.textContent = title;
  }

  close(): void {
    this.#dialog.close();
  }

  /** Returns a link that closes the dialog, and opens a key in its folder. */
  linkTo(key: string): HTMLAnchorElement {
    const address = addressOfKey(key);
    return link(key, address, () => {
      this.close();
      location.hash = formatAddress(address);
    });
  }

  /** Runs a task, and shows its failure in the note. */
  async run(task: (signal: AbortSignal) => Promise<void>, waitingNote?: string): Promise<void> {
    this.stop();
    const { signal } = (this.#running = new AbortController());
    if (waitingNote !== undefined) say(this.note, waitingNote);
    try {
      await task(signal);
    } catch (error) {
      if (!signal.aborted) this.#access.report(this.note, error, this.#reword);
    } finally {
      if (!signal.aborted) this.#running = undefined;
    }
  }

  stop(): void {
    this.#running?.abort();
    this.#running = undefined;
  }
}
