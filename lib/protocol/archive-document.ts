/** What a primary reports about its archive: the `archive` field of `GET /status`. */

export interface ArchiveStatus {
  /** The archive's URL, without secrets. */
  readonly url: string;
  /** This is present if the node's process has founded an empty cluster beside an archived one with keys. */
  readonly foundingWarning?: string;
  /**
   * False until a new primary has listed the archive. The other fields do not say what can be restored before
   * that.
   */
  readonly isListed?: boolean;
  /**
   * How long the oldest write that can't be restored from the archive yet has been waiting. It is 0 if the
   * archive has every write, however long the cluster has been idle.
   */
  readonly ageMs: number;
  /** The latest position that can be restored, or null if there is none yet. */
  readonly position: string | null;
  /** The earliest time from which every moment can be restored (ISO 8601), or null if there is none yet. */
  readonly restorableSince: string | null;
  /** The time of the latest snapshot (ISO 8601), or null if there is none yet. */
  readonly snapshotAt: string | null;
  /** How many ranges of time between the oldest snapshot and now can't be restored. */
  readonly gapCount: number;
  readonly sizeBytes: number;
  /** Why the latest upload or clean-up failed, or null if it succeeded. */
  readonly error: string | null;
  /** This is present if the primary encrypts the archive, once it has listed it. */
  readonly encryption?: EncryptionStatus;
}

/** In place of a key's id, this stands for objects that are not encrypted. It is also a line of a key file. */
export const PLAIN = 'plain';

export interface EncryptionStatus {
  /** The id of the key that encrypts. */
  readonly keyId: string;
  /** The other keys in the primary's key file. The id `plain` stands for the permission to read plain objects. */
  readonly oldKeys: readonly {
    readonly id: string;
    readonly objectCount: number;
    /** This is false once every object has a copy under `keyId`, even if the store keeps the original. */
    readonly isNeeded: boolean;
  }[];
  /** How many objects are ignored, because their names are forged, their key is unknown, or they are plain. */
  readonly rejectedCount: number;
}

/** What a primary's heartbeats tell the replicas about its archive. */
export interface ArchiveAnnouncement {
  readonly url: string;
  /** The name of a small object that the primary has stored lately. A replica finds it in the same archive. */
  readonly storedName?: string | undefined;
  /** If the archive has a gap, this is the LSN of a snapshot after that gap. */
  readonly gapBeforeLsn?: number | undefined;
  /** If the primary encrypts, these are the ids of the keys that the archive needs, as far as it knows them. */
  readonly keyIds?: readonly string[] | undefined;
}
