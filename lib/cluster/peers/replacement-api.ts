import type { EpochHistory, LogPoint } from '../../protocol/epoch-history.ts';
import type { PeerState } from './peer-state.ts';

/** Lets a node give up data that differs from the primary's. `bootstrap/data-replacement` explains each member. */
export interface ReplacementApi {
  readonly own:
    | { readonly clusterId: string; readonly history: EpochHistory; readonly end: LogPoint }
    | undefined;
  maySetAside(forkLsn: number, primary: PeerState): Promise<boolean>;
  setAside(forkLsn: number, primary: PeerState): Promise<void>;
  replaceDamaged(url: string, forkLsn: number, beforeReseed?: () => Promise<void>): Promise<void>;
  replaceTable(choices?: { isKept: boolean }): Promise<void>;
}
