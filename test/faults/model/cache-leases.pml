/*
 * Models the near cache: one gateway leases one key from the primary (lib/redis/primary/cache-leases, lib/redis/gateway/near-cache).
 * Unlike failover.pml, this model has a clock. Each timer holds the ticks that it has left.
 */
mtype:safeguard = {
  NONE, INVALIDATE_FIRST, FLUSH_FIRST, POLL_ORDER, START_OVER, LEASE_FROM_REQUEST, TIME_OF_DAY, IN_STEP,
  PRESUME_LEASES, END_LEASES, COLLECT_INVALIDATIONS, STOP_USING
}
#define WITHOUT(safeguard) (MUTANT == safeguard)

#define LEASE 2
#define FOREVER 255
#define POLLS 4
#define MIN(one, other) ((one) < (other) -> (one) : (other))
#define COUNT_DOWN(timer) timer = (timer > 0 && timer != FOREVER -> timer - 1 : timer)

mtype = { NOTHING, WANTED, OFFERED, FLUSHING, ACCEPTED, LEASED, PRIMARY, HANDING_OVER, REPLACED }

/* The key. Its version counts the writes that reads can see. */
byte version, writeCount, heldCount, queuedCount;

/* The gateway. */
mtype copy = NOTHING;
byte copyVersion, pollCount, ownLease, leaseIfGranted;
bit hasBasis, isAwaitingAnswer, mustReturn;

/* The network has room for the latest poll, and for one that the gateway has given up on. */
typedef Poll { byte number; bit startsOver; bit wantsLease; bit returns; bit offers; byte offeredVersion }
Poll polls[2];
bit hasAnswer, answerLeasesKey, answerInvalidations, answerGrants;

/* The primary's account of the gateway. */
mtype role = PRIMARY;
mtype keyLease = NOTHING;
byte offeredVersion, lastNumber, openNumber, honouredLease, leaseFromArrival, copyUsable, presumedLease;
bit isVoid = 1;
bit openWantsLease, isInvalidationUnsent, isInvalidationSent, hasCrashed;

/* A holder that stops following leaves the primary in step for one lease, and takes over after two. */
byte inStep = FOREVER;
byte successorWait = FOREVER;

bit stale_read;

#define COPY_IN_USE (presumedLease > 0 || (keyLease == LEASED && MIN(copyUsable, honouredLease) > 0))

inline clearPoll(slot) {
  polls[slot].number = 0; polls[slot].startsOver = 0; polls[slot].wantsLease = 0;
  polls[slot].returns = 0; polls[slot].offers = 0; polls[slot].offeredVersion = 0
}

inline clearAnswer() { hasAnswer = 0; answerLeasesKey = 0; answerInvalidations = 0; answerGrants = 0 }

inline forgetKeyLease() { keyLease = NOTHING; offeredVersion = 0; copyUsable = 0; isInvalidationUnsent = 0 }

/* ——— the gateway ——— */

/* A read may have taken long, so it can show any version so far. */
inline noteRead(shown) {
  copy == NOTHING && shown <= version ->
  copy = WANTED;
  copyVersion = shown
}

inline giveBack() {
  copy == OFFERED || copy == LEASED ->
  copy = NOTHING;
  copyVersion = 0;
  mustReturn = 1
}

inline sendPoll(wants) {
  !isAwaitingAnswer && pollCount < POLLS ->
  /* A poll that is still under way moves aside, and an even earlier one is lost. */
  if
  :: polls[0].number > 0 ->
     polls[1].number = polls[0].number; polls[1].startsOver = polls[0].startsOver;
     polls[1].wantsLease = polls[0].wantsLease; polls[1].returns = polls[0].returns;
     polls[1].offers = polls[0].offers; polls[1].offeredVersion = polls[0].offeredVersion;
     clearPoll(0)
  :: else
  fi;
  pollCount++;
  polls[0].number = pollCount;
  polls[0].startsOver = !hasBasis;
  polls[0].wantsLease = wants;
  polls[0].returns = mustReturn;
  mustReturn = 0;
  if
  :: hasBasis && copy == WANTED -> copy = OFFERED; polls[0].offers = 1; polls[0].offeredVersion = copyVersion
  :: else
  fi;
  if :: !wants && !WITHOUT(STOP_USING) -> ownLease = 0 :: else fi;
  leaseIfGranted = (wants -> LEASE : 0);
  isAwaitingAnswer = 1;
  printf("the gateway sends poll %d\n", pollCount)
}

inline applyAnswer() {
  hasAnswer ->
  if :: answerLeasesKey && copy == OFFERED -> copy = LEASED :: else fi;
  if :: answerInvalidations -> copy = NOTHING; copyVersion = 0 :: else fi;
  if :: answerGrants -> ownLease = (WITHOUT(LEASE_FROM_REQUEST) -> LEASE : leaseIfGranted) :: else fi;
  printf("the gateway hears: lent %d, recalled %d, lease %d\n", answerLeasesKey, answerInvalidations, answerGrants);
  clearAnswer();
  hasBasis = 1;
  isAwaitingAnswer = 0;
  leaseIfGranted = 0
}

/* This stands for a timeout, a lost message and a refusal alike. */
inline failPoll() {
  isAwaitingAnswer ->
  if :: !WITHOUT(START_OVER) -> copy = NOTHING; copyVersion = 0 :: else fi;
  clearAnswer();
  hasBasis = 0; ownLease = 0; mustReturn = 0; isAwaitingAnswer = 0; leaseIfGranted = 0;
  printf("poll %d fails\n", pollCount)
}

/* ——— the primary ——— */

/* The gate does this for each held write, after every poll. */
inline invalidate() {
  if
  :: keyLease == LEASED && copyUsable == FOREVER ->
     if
     :: WITHOUT(COLLECT_INVALIDATIONS) && honouredLease == 0
     :: else -> copyUsable = honouredLease; isInvalidationUnsent = 1
     fi
  :: keyLease == FLUSHING || keyLease == OFFERED || keyLease == ACCEPTED -> forgetKeyLease(); isInvalidationUnsent = 1
  :: else
  fi
}

#define IS_LATER(slot) (polls[slot].number > lastNumber || WITHOUT(POLL_ORDER))
#define CONTINUES(slot) (!polls[slot].startsOver && !isVoid && polls[slot].number == lastNumber + 1)

inline receivePoll(slot) {
  polls[slot].number > 0 ->
  if
  :: IS_LATER(slot) && (polls[slot].startsOver || CONTINUES(slot)) ->
     printf("poll %d arrives\n", polls[slot].number);
     lastNumber = polls[slot].number;
     if :: polls[slot].startsOver || !polls[slot].wantsLease -> honouredLease = 0 :: else fi;
     if :: polls[slot].startsOver || polls[slot].returns || isInvalidationSent -> forgetKeyLease() :: else fi;
     isInvalidationSent = 0;
     openNumber = (role == PRIMARY -> lastNumber : 0);
     openWantsLease = openNumber > 0 && polls[slot].wantsLease;
     leaseFromArrival = (openWantsLease -> LEASE : 0);
     isVoid = (role != PRIMARY);
     if
     :: polls[slot].offers ->
        forgetKeyLease();
        keyLease = (queuedCount > 0 && !WITHOUT(FLUSH_FIRST) -> FLUSHING : OFFERED);
        offeredVersion = polls[slot].offeredVersion
     :: else
     fi;
     if :: heldCount > 0 -> invalidate() :: else fi
  :: else
  fi;
  clearPoll(slot)
}

inline decideOffer() {
  keyLease == OFFERED ->
  if :: offeredVersion == version -> keyLease = ACCEPTED :: else -> invalidate() fi
}

inline answerPoll() {
  openNumber > 0 && !isVoid ->
  hasAnswer = isAwaitingAnswer && openNumber == pollCount;
  answerLeasesKey = (keyLease == ACCEPTED);
  answerInvalidations = isInvalidationUnsent;
  answerGrants = openWantsLease && (inStep > 0 || WITHOUT(IN_STEP));
  if :: answerLeasesKey -> keyLease = LEASED; copyUsable = FOREVER; offeredVersion = 0 :: else fi;
  if :: answerGrants -> honouredLease = leaseFromArrival :: else fi;
  isInvalidationSent = isInvalidationUnsent;
  isInvalidationUnsent = 0;
  openNumber = 0; openWantsLease = 0; leaseFromArrival = 0;
  if :: !hasAnswer -> clearAnswer() :: else fi
}

inline takeWrite() {
  role == PRIMARY && writeCount < WRITES ->
  writeCount++;
  heldCount++;
  invalidate();
  printf("a write arrives\n")
}

inline releaseWrite() {
  heldCount > 0 && (!COPY_IN_USE || WITHOUT(INVALIDATE_FIRST)) ->
  heldCount--;
  queuedCount++
}

inline commitGroup() {
  queuedCount > 0 ->
  version = version + queuedCount;
  queuedCount = 0;
  if :: keyLease == FLUSHING -> keyLease = OFFERED :: else fi;
  printf("reads see version %d\n", version)
}

inline crash() {
  !hasCrashed && role == PRIMARY ->
  hasCrashed = 1;
  forgetKeyLease();
  heldCount = 0; queuedCount = 0; lastNumber = 0; openNumber = 0; honouredLease = 0; isInvalidationSent = 0; isVoid = 1;
  openWantsLease = 0; leaseFromArrival = 0;
  presumedLease = (WITHOUT(PRESUME_LEASES) -> 0 : LEASE);
  printf("the primary crashes and starts\n")
}

/* ——— its successor ——— */

inline beginHandover() {
  role == PRIMARY && inStep == FOREVER ->
  role = HANDING_OVER;
  isVoid = 1;
  printf("the primary begins to hand over\n")
}

inline endEpoch() {
  role == HANDING_OVER && heldCount + queuedCount == 0 &&
    ((presumedLease == 0 && (keyLease != LEASED || honouredLease == 0)) || WITHOUT(END_LEASES)) ->
  role = REPLACED
}

inline stopFollowing() {
  inStep == FOREVER && role == PRIMARY ->
  inStep = LEASE;
  successorWait = 2 * LEASE;
  printf("the holder stops following\n")
}

inline writeOnSuccessor() {
  (role == REPLACED || successorWait == 0) && writeCount < WRITES ->
  writeCount++;
  version++;
  printf("the successor writes version %d\n", version)
}

/* A suspend stops the gateway's monotonic clock, but not its time of day. */
inline tick(isSuspended) {
  if :: isSuspended && WITHOUT(TIME_OF_DAY) :: else -> COUNT_DOWN(ownLease); COUNT_DOWN(leaseIfGranted) fi;
  COUNT_DOWN(honouredLease); COUNT_DOWN(leaseFromArrival); COUNT_DOWN(copyUsable); COUNT_DOWN(presumedLease);
  COUNT_DOWN(inStep); COUNT_DOWN(successorWait);
  printf("time passes\n")
}

active proctype world() {
  do
  :: atomic {
       if
       :: d_step { noteRead(0) }
       :: d_step { noteRead(1) }
       :: d_step { giveBack() }
       :: d_step { sendPoll(1) }
       :: d_step { sendPoll(0) }
       :: d_step { applyAnswer() }
       :: d_step { failPoll() }
       :: d_step { receivePoll(0) }
       :: d_step { receivePoll(1) }
       :: d_step { decideOffer() }
       :: d_step { answerPoll() }
       :: d_step { takeWrite() }
       :: d_step { releaseWrite() }
       :: d_step { commitGroup() }
       :: d_step { crash() }
       :: d_step { beginHandover() }
       :: d_step { endEpoch() }
       :: d_step { stopFollowing() }
       :: d_step { writeOnSuccessor() }
       :: d_step { tick(0) }
       :: d_step { tick(1) }
       fi;
       /* The gateway may answer a read at any moment. */
       d_step { stale_read = ownLease > 0 && copy == LEASED && copyVersion != version; assert(!stale_read) }
     }
  od
}
