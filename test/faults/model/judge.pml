/* After each step, every node answers all that it may, because a later answer could only be safer. */

bit acknowledged_write_lost, conflicting_acknowledgements, holder_lacks_write;
bit one_position_two_values, refused_write_happens, sound_primary_fenced;

/* A mutant's search looks only for the harm that its safeguard prevents. */
#ifdef HARM
#define FORBID(harm, condition) harm = (condition); assert(!HARM); harm = 0
#else
#define FORBID(harm, condition) harm = (condition); assert(!harm)
#endif

/* Node n answers for its first `length` frames: by an acknowledgement, a 412 or a fresh read. */
inline tell(n) {
  do
  :: length > 0 && !WRITE(AT(n, length - 1)) -> length--
  :: else -> break
  od;
  for (i : 0 .. length - 1) {
    if
    :: i < toldSize -> FORBID(conflicting_acknowledgements, told[i] != AT(n, i))
    :: else ->
       told[i] = AT(n, i);
       toldSize++;
       if :: WRITE(told[i]) -> printf("  n%d answers for write %d\n", n, WRITE(told[i])) :: else fi
    fi
  }
}

/* The numbers of three nodes add up to 3. */
#define THIRD_SUFFICES(p, r) (WITHOUT(ALL_HOLDERS) && CONFIRMED(p, 3 - p - r) >= length)

/* This is `LeaseGranter.minAppliedLsn`. */
inline answerAsPrimary(p) {
  length = size[p];
  EACH_NODE(b) {
    if
    :: HAS(awaited[p], b) && CONFIRMED(p, b) < length && !THIRD_SUFFICES(p, b) -> length = CONFIRMED(p, b)
    :: else
    fi
  }
  if :: length > 0 && EPOCH(AT(p, length - 1)) != EPOCH_OF(p) && !WITHOUT(OWN_EPOCH) -> length = 0 :: else fi;
  tell(p)
}

/* In a pair, the replica shows all that both nodes have synced. */
inline answerAsReplica(r) {
  length = size[r];
  if :: EARLY && size[upstream[r]] < length && !WITHOUT(SHOW_ONLY_SYNCED) -> length = size[upstream[r]] :: else fi;
  tell(r)
}

/* This only saves states. A deposed primary swaps no more, so at worst it stops waiting for joining replicas. */
inline forgetDetails(p) {
  if
  :: role[p] != REPLICA && EPOCH_OF(p) < recordEpoch ->
     EACH_NODE(b) {
       if :: knowledge[p] == CERTAIN && JOIN_LSN(p, b) -> REMOVE(awaited[p], b) :: else fi;
       JOIN_LSN(p, b) = 0;
       if :: !HAS(awaited[p], b) -> CONFIRMED(p, b) = 0 :: else fi
     }
     knowledge[p] = RESTARTED
  :: else ->
     EACH_NODE(b) {
       if :: HAS_CAUGHT_UP(p, b) -> JOIN_LSN(p, b) = 1 :: else fi
     }
     skip
  fi
}

inline compareLogs(x, y) {
  measureShared(x, y);
  FORBID(one_position_two_values,
    length < size[x] && length < size[y] && EPOCH(AT(x, length)) == EPOCH(AT(y, length)));
  /* `judgePeer` fences a primary if a peer has more of its epoch than it has streamed. */
  length = size[x] + (WITHOUT(STREAMED_END) -> 0 : streamed[x]);
  FORBID(sound_primary_fenced, role[x] == PRIMARY && EPOCH_OF(y) == EPOCH_OF(x) && size[y] > length)
}

#define IS_AWAITED(r) (upstream[r] != NOBODY && role[upstream[r]] == PRIMARY && HAS(awaited[upstream[r]], r))

inline judge() {
#if INSTANT_SYNC
  EACH_NODE(a) {
    if :: unsynced[a] -> syncFrame(a) :: else fi
  }
#endif
  EACH_NODE(a) { forgetDetails(a) }
  EACH_NODE(a) {
    if
    :: role[a] == PRIMARY -> answerAsPrimary(a)
    :: NODES == 2 && role[a] == REPLICA && IS_AWAITED(a) -> answerAsReplica(a)
    :: else
    fi
  }
  EACH_NODE(a) {
    FORBID(acknowledged_write_lost, role[a] == PRIMARY && EPOCH_OF(a) == topEpoch && !HAS_TOLD(a));
#if !ROLLBACK
    FORBID(holder_lacks_write, HAS(holders, a) && !HAS_TOLD(a));
    EACH_NODE(b) { compareLogs(a, b) }
#endif
  }
  for (i : 0 .. toldSize - 1) { FORBID(refused_write_happens, HAS(refused, WRITE(told[i]))) }
  a = 0;
  b = 0;
  i = 0;
  length = 0
}
