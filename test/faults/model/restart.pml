/* Models crashes, a rollback, and the proof of a new process: auto-failover/proof. */

inline restart(n) {
  dropFollowers(n);
  unsynced[n] = 0;
  streamed[n] = 0;
  won[n] = 0;
  upstream[n] = NOBODY;
  awaited[n] = 0;
  if :: ROLLBACK -> ADD(unproven, n) :: else fi;
  if
  :: role[n] != REPLICA ->
     EACH_NODE(a) { JOIN_LSN(n, a) = (a != n -> size[n] : 0) }
     awaited[n] = (WITHOUT(RESTART_DOUBT) -> holders : ALL) & ~BIT(n);
     knowledge[n] = RESTARTED;
     role[n] = (ROLLBACK || EARLY -> PROVING : PRIMARY)
  :: else
  fi
}

/* An unsynced frame that survives a crash is the same as a sync just before the crash. */
inline crash(n) {
  role[n] != REPLICA || upstream[n] != NOBODY || won[n] || unsynced[n] || ROLLBACK ->
  restart(n);
  printf("n%d crashes and starts\n", n)
}

/* This is the model's one use of time: a rollback outlasts a lease, so the node's old confirmations lapse. */
inline rollBack(n) {
  n == 0 && !isRolledBack ->
  isRolledBack = 1;
  EACH_NODE(a) { CONFIRMED(a, n) = 0 }
  for (i : 1 .. FRAMES_MAX - 1) { AT(n, i) = 0 }
  size[n] = 1;
  role[n] = PRIMARY;
  restart(n);
  epochRead = (READ_FIRST -> recordEpoch : 0);
  printf("n%d starts on its first disk\n", n)
}

/* The record on the rolled-back disk names every node. */
#define TRUSTS_OLD_RECORD(n) (WITHOUT(FRESH_RECORD) && n == 0 && isRolledBack && role[n] == PROVING)
#define HAS_NO_MORE(h, n) (EPOCH_OF(h) < EPOCH_OF(n) || \
  (EPOCH_OF(h) == EPOCH_OF(n) && size[h] <= size[n] + (WITHOUT(LONGER_LOG_WINS) -> 1 : 0)))

inline proveByHolder(n, h) {
  HAS(unproven, n) && !HAS(unproven, h) && (HAS(holders, h) || TRUSTS_OLD_RECORD(n)) && HAS_NO_MORE(h, n) ->
  REMOVE(unproven, n);
  printf("n%d vouches for n%d\n", h, n)
}

inline proveByArchive(n) {
  HAS(unproven, n) && HAS_TOLD(n) ->
  REMOVE(unproven, n);
  printf("n%d is proven in step, or by the archive\n", n)
}

/* The step needs no arbiter. The product also requires a holder that has restarted, which only narrows it. */
inline fetchEarlyGroup(p, r) {
  role[p] == PROVING && role[r] == REPLICA && EPOCH_OF(r) == EPOCH_OF(p) && size[r] == size[p] + 1 ->
  if
  :: WITHOUT(KEEP_GROUP) ->
     size[r]--;
     AT(r, size[r]) = 0;
     printf("n%d drops the group that n%d lacks\n", r, p)
  :: else ->
     append(p, AT(r, size[p]));
     printf("n%d fetches frame %d from n%d\n", p, size[p], r)
  fi
}

/* With EARLY, a restarted primary keeps its epoch only once every member has opened a new stream. */
#define IS_SETTLED(p, r) (!EARLY || upstream[r] == p || WITHOUT(NEW_EPOCH) || \
  (WITHOUT(NEW_STREAM) && (EPOCH_OF(r) != EPOCH_OF(p) || size[r] <= size[p])))

inline resumeEpoch(p, one, other) {
  role[p] == PROVING && !HAS(unproven, p) && IS_SETTLED(p, one) && IS_SETTLED(p, other) ->
  role[p] = PRIMARY;
  printf("n%d goes on in its epoch\n", p)
}
