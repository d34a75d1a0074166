/** Refuses a URL where a command needs a directory. The command would otherwise create one named `http:`. */
import { InvalidArgumentError } from 'commander';
import { beginsLikeUrl } from '../../config/option-types.ts';

/** @param advice says what to do instead, for a user who meant the node at that URL. */
export function directoryParser(advice?: string): (text: string) => string {
  return (text) => {
    if (!beginsLikeUrl(text)) return text;
    throw new InvalidArgumentError(
      `Expected a directory on this machine, not a URL.${advice ? ` ${advice}` : ''}`,
    );
  };
}
