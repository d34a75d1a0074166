/* Models a change of the primary: auto-failover/takeover, epochs/epoch-claims and succession. */

/* Nodes 1 and 2 begin alike, so node 1 may as well be the first of them to claim. That saves states. */
#define MAY_CLAIM(n) (recordEpoch < EPOCHS && !won[n] && (n < 2 || hasNode1Claimed))
#define IS_OUT_OF_OFFICE(n) (role[n] == REPLICA || (EARLY && role[n] == PROVING) || EPOCH_OF(n) < recordEpoch)

/* The winner goes on following until it opens the epoch. */
inline claim(n) {
  hasNode1Claimed = hasNode1Claimed || (NODES > 2 && n == 1);
  recordEpoch++;
  ADD(holders, n);
  moveVersion();
  fence(n);
  won[n] = recordEpoch;
  awaited[n] = holders & ~BIT(n);
  printf("n%d wins epoch %d\n", n, recordEpoch)
}

inline takeOver(n) {
  MAY_CLAIM(n) && (HAS(holders, n) || WITHOUT(HOLDER_CHECK)) && !HAS(unproven, n) &&
    IS_OUT_OF_OFFICE(n) && (role[n] == REPLICA || !unsynced[n]) ->
  claim(n)
}

inline handOver(p, r) {
  KEEPS_RECORD(p) && MAY_CLAIM(r) && upstream[r] == p && !unsynced[p] && size[r] == size[p] ->
  printf("n%d hands over to n%d\n", p, r);
  fence(p);
  claim(r);
  REMOVE(unproven, r)
}

inline applyLostClaim() {
  recordEpoch < EPOCHS ->
  recordEpoch++;
  moveVersion();
  printf("a claim of epoch %d applies, and its sender never hears\n", recordEpoch)
}

inline openEpoch(n) {
  won[n] && !unsynced[n] ->
  if
  :: EPOCH_OF(n) < won[n] ->
     if :: WITHOUT(STOP_FOLLOWING) && upstream[n] != NOBODY -> CONFIRMED(upstream[n], n) = FRAMES_MAX :: else fi;
     upstream[n] = NOBODY;
     append(n, FRAME(won[n], 0));
     role[n] = PRIMARY;
     topEpoch = (won[n] > topEpoch -> won[n] : topEpoch);
     printf("n%d opens epoch %d at frame %d\n", n, won[n], size[n])
  :: else -> awaited[n] = 0
  fi;
  won[n] = 0
}
