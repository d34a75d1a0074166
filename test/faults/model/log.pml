/* Models the log and its stream: storage/wal, cluster/replication and bootstrap/rewind. */

inline append(n, frame) {
  AT(n, size[n]) = frame;
  size[n]++
}

/* Sets `length` to the number of frames that two logs share. */
inline measureShared(x, y) {
  length = 0;
  do
  :: length < size[x] && length < size[y] && AT(x, length) == AT(y, length) -> length++
  :: else -> break
  od
}

inline dropFollowers(n) {
  EACH_NODE(a) {
    CONFIRMED(n, a) = 0;
    JOIN_LSN(n, a) = 0;
    if :: upstream[a] == n -> upstream[a] = NOBODY :: else fi
  }
}

/* Nothing forces a deposed primary to notice, so it is fenced only when it turns to something else. */
inline fence(n) {
  dropFollowers(n);
  role[n] = REPLICA;
  awaited[n] = 0;
  knowledge[n] = CERTAIN
}

inline takeWrite(n) {
  role[n] == PRIMARY && !unsynced[n] && writeCount < WRITES ->
  writeCount++;
  unsynced[n] = FRAME(EPOCH_OF(n), writeCount);
  printf("n%d takes write %d\n", n, writeCount)
}

inline receive(n) {
  upstream[n] != NOBODY && !unsynced[n] && size[n] < size[upstream[n]] ->
  unsynced[n] = AT(upstream[n], size[n]);
  if :: WITHOUT(SYNC_FIRST) -> CONFIRMED(upstream[n], n) = size[n] + 1 :: else fi;
  printf("n%d is sent frame %d\n", n, size[n] + 1)
}

/* The primary's unsynced frame goes only to awaited replicas. */
inline receiveEarly(n) {
  upstream[n] != NOBODY && !unsynced[n] && size[n] == size[upstream[n]] &&
    unsynced[upstream[n]] && HAS(awaited[upstream[n]], n) ->
  unsynced[n] = unsynced[upstream[n]];
  streamed[upstream[n]] = 1;
  printf("n%d is sent frame %d early\n", n, size[n] + 1)
}

inline syncFrame(n) {
  unsynced[n] ->
  append(n, unsynced[n]);
  unsynced[n] = 0;
  streamed[n] = 0;
  if :: upstream[n] != NOBODY -> CONFIRMED(upstream[n], n) = size[n] :: else fi;
  printf("n%d has synced frame %d\n", n, size[n])
}

inline breakStream(n) {
  role[n] == REPLICA && unsynced[n] ->
  unsynced[n] = 0;
  upstream[n] = NOBODY;
  printf("the stream of n%d breaks\n", n)
}

/* A full disk refuses only a frame that has not left. Otherwise the node ends, which `crash` covers. */
inline refuseWrite(n) {
  role[n] == PRIMARY && unsynced[n] && (!streamed[n] || WITHOUT(UNKNOWN_OUTCOME)) ->
  ADD(refused, WRITE(unsynced[n]));
  unsynced[n] = 0;
  streamed[n] = 0;
  printf("the disk of n%d is full: 507\n", n)
}

#define IS_LATER(p, n) (WITHOUT(EPOCH_ORDER) -> EPOCH_OF(p) != EPOCH_OF(n) : EPOCH_OF(p) > EPOCH_OF(n))

/* A rewind brings the primary's whole log in one step. */
inline follow(n, p) {
  role[p] != REPLICA && upstream[n] != p && !unsynced[n] && (n != 0 || EPOCH_OF(p) >= epochRead) &&
    (IS_LATER(p, n) || (role[n] == REPLICA && EPOCH_OF(p) == EPOCH_OF(n))) ->
  measureShared(n, p);
  if
  :: length < size[n] && EPOCH_OF(p) != EPOCH_OF(n) && !won[n] && role[p] == PRIMARY ->
     for (i : 0 .. FRAMES_MAX - 1) { AT(n, i) = AT(p, i) }
     size[n] = size[p];
     length = size[n];
     printf("n%d rewinds to the log of n%d\n", n, p)
  :: else
  fi;
  if
  :: length == size[n] ->
     if :: role[n] != REPLICA -> fence(n) :: else fi;
     upstream[n] = p;
     CONFIRMED(p, n) = length;
     printf("n%d follows n%d, and confirms %d\n", n, p, length)
  :: else
  fi
}
