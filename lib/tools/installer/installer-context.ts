import type { Environment } from '../../env/environment.ts';
import type { Variables } from '../../env/variables.ts';

/** What the installer needs from the command that runs it. */
export interface InstallerContext {
  readonly environment: Environment;
  readonly variables: Variables;
  readonly terminal: {
    note(text: string): void;
    warn(text: string): void;
  };
}
