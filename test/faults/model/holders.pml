/* Models how the primary keeps the record: auto-failover/leader-record-keeper and holder-plan. */

/* The model stores no version. A swap on an older one can only lose, so a change forgets the swaps under way. */
inline moveVersion() {
  EACH_NODE(a) {
    if :: knowledge[a] == SENT -> knowledge[a] = MOVED :: else fi
  }
  if :: !WITHOUT(CONDITION) -> swapsUnderWay = 0 :: else fi
}

inline beginToAwait(p, r) {
  role[p] == PRIMARY && knowledge[p] == CERTAIN && upstream[r] == p && !HAS(awaited[p], r) ->
  ADD(awaited[p], r);
  JOIN_LSN(p, r) = size[p];
  printf("n%d begins to wait for n%d\n", p, r)
}

inline giveUpOn(p, r) {
  role[p] == PRIMARY && knowledge[p] == CERTAIN && JOIN_LSN(p, r) ->
  REMOVE(awaited[p], r);
  JOIN_LSN(p, r) = 0;
  printf("n%d gives up on n%d, which was joining\n", p, r)
}

#define KEEPS_RECORD(p) (role[p] == PRIMARY && EPOCH_OF(p) == recordEpoch)
#define HAS_CAUGHT_UP(p, r) (JOIN_LSN(p, r) && CONFIRMED(p, r) >= JOIN_LSN(p, r))
#define MAY_NAME(p, r) ( \
  (HAS(awaited[p], r) && (HAS(holders, r) || HAS_CAUGHT_UP(p, r) || WITHOUT(CATCH_UP))) || \
  (WITHOUT(AWAIT_FIRST) && CONFIRMED(p, r) == size[p]))

inline sendSwap(p, set) {
  ADD(swapsUnderWay, set);
  knowledge[p] = SENT;
  if :: WITHOUT(SHRINK_FIRST) -> awaited[p] = awaited[p] & (set) :: else fi;
  printf("n%d sends a swap to the holders %d\n", p, set)
}

inline applySwap(set) {
  HAS(swapsUnderWay, set) ->
  holders = set;
  REMOVE(swapsUnderWay, set);
  moveVersion();
  printf("the swap to the holders %d applies\n", set)
}

/* The swap's answer or a later read shows that the version has moved. */
inline adoptRecord(p) {
  KEEPS_RECORD(p) && (knowledge[p] == MOVED || (WITHOUT(DOUBT) && knowledge[p] == SENT)) ->
  EACH_NODE(a) { JOIN_LSN(p, a) = 0 }
  knowledge[p] = CERTAIN;
  awaited[p] = holders & ~BIT(p);
  printf("n%d is certain of the holders %d\n", p, holders)
}
