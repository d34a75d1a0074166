/* Declares the state of the model. search.ts defines NODES, WRITES, EPOCHS, MUTANT and the variants. */

/* A mutant lacks one of these safeguards. searches.ts describes each. */
mtype:safeguard = {
  NONE, ALL_HOLDERS, SYNC_FIRST, OWN_EPOCH, SHRINK_FIRST, CATCH_UP, AWAIT_FIRST, DOUBT, RESTART_DOUBT,
  HOLDER_CHECK, CONDITION, STOP_FOLLOWING, EPOCH_ORDER, FRESH_RECORD, LONGER_LOG_WINS,
  SHOW_ONLY_SYNCED, NEW_EPOCH, NEW_STREAM, UNKNOWN_OUTCOME, STREAMED_END, KEEP_GROUP
}
#define WITHOUT(safeguard) (MUTANT == safeguard)

/* A set of nodes is a bit mask. */
#define ALL ((1 << NODES) - 1)
#define NOBODY NODES
#define BIT(n) (1 << (n))
#define HAS(set, n) (((set) >> (n)) & 1)
#define ADD(set, n) set = set | BIT(n)
#define REMOVE(set, n) set = set & ~BIT(n)
#define EACH_NODE(n) for (n : 0 .. NODES - 1)

/* The arbiter. */
byte recordEpoch = 1;
byte holders = ALL;
byte swapsUnderWay;     /* one bit for each set of holders that a swap may still store */

/* The logs. A frame holds its epoch and the number of its write. Number 0 opens the epoch. */
#define FRAMES_MAX (WRITES + EPOCHS)
#define FRAME(epoch, write) (8 * (epoch) + (write))
#define EPOCH(frame) ((frame) >> 3)
#define WRITE(frame) ((frame) & 7)
#define AT(n, index) frames[(n) * FRAMES_MAX + (index)]
#define EPOCH_OF(n) EPOCH(AT(n, size[n] - 1))
byte frames[NODES * FRAMES_MAX];
byte size[NODES];       /* the number of synced frames */
byte unsynced[NODES];   /* the frame that is on the wire or in its sync, or 0 */
bit streamed[NODES];    /* with EARLY: the unsynced frame has left the primary */

/* The processes. */
mtype = { REPLICA, PRIMARY, PROVING }
mtype role[NODES];
byte upstream[NODES];
byte won[NODES];        /* the epoch that the process has claimed and not yet opened, or 0 */
byte unproven;          /* with ROLLBACK: the set of unproven processes */
byte epochRead;         /* with READ_FIRST: the record's epoch when the rolled-back node started */

/* A primary is in doubt after a restart, after it has sent a swap, and until it sees that the version has moved. */
mtype = { CERTAIN, RESTARTED, SENT, MOVED }
mtype knowledge[NODES];
byte awaited[NODES];
#define CONFIRMED(primary, replica) confirmed[(primary) * NODES + (replica)]
#define JOIN_LSN(primary, replica) joinLsn[(primary) * NODES + (replica)]
byte confirmed[NODES * NODES];
byte joinLsn[NODES * NODES];

/* The history, which the judge needs. */
byte told[FRAMES_MAX];  /* the log on which the answers to clients rest */
byte toldSize;
#define HAS_TOLD(n) (toldSize == 0 || (size[n] >= toldSize && AT(n, toldSize - 1) == told[toldSize - 1]))
byte refused;           /* the set of writes that were answered with 507 */
byte writeCount;
byte topEpoch = 1;
bit isRolledBack;
bit hasNode1Claimed;

/* These are scratch variables. The judge clears them after each step, so that they add no states. */
byte a, b, i, length;
