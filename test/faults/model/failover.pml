/* Lists the steps of the nodes and the arbiter. A step can happen whenever its first condition is true. */
#include "state.pml"
#include "log.pml"
#include "holders.pml"
#include "takeover.pml"
#include "restart.pml"
#include "judge.pml"

/* These are the other nodes. In a pair, both are the same. */
#define NEXT ((self + 1) % NODES)
#define PREVIOUS ((self + NODES - 1) % NODES)

#define STEPS_WITH(peer) \
  :: d_step { follow(self, peer) } \
  :: d_step { beginToAwait(self, peer) } \
  :: d_step { giveUpOn(self, peer) } \
  :: d_step { KEEPS_RECORD(self) && MAY_NAME(self, peer) -> sendSwap(self, BIT(self) | BIT(peer)) } \
  :: d_step { handOver(self, peer) } \
  :: d_step { proveByHolder(self, peer) }

proctype node(byte self) {
  do
  :: atomic {
       if
       :: d_step { takeWrite(self) }
       :: d_step { receive(self) }
       :: d_step { syncFrame(self) }
       :: d_step { breakStream(self) }
#if EARLY
       :: d_step { receiveEarly(self) }
       :: d_step { refuseWrite(self) }
       :: d_step { fetchEarlyGroup(self, NEXT) }
#if NODES > 2
       :: d_step { fetchEarlyGroup(self, PREVIOUS) }
#endif
#endif
       :: d_step { KEEPS_RECORD(self) -> sendSwap(self, BIT(self)) }
       :: d_step { adoptRecord(self) }
       :: d_step { takeOver(self) }
       :: d_step { openEpoch(self) }
       :: d_step { crash(self) }
       :: d_step { resumeEpoch(self, NEXT, PREVIOUS) }
#if ROLLBACK
       :: d_step { rollBack(self) }
       :: d_step { proveByArchive(self) }
#endif
       STEPS_WITH(NEXT)
#if NODES > 2
       STEPS_WITH(PREVIOUS)
       :: d_step { KEEPS_RECORD(self) && MAY_NAME(self, NEXT) && MAY_NAME(self, PREVIOUS) -> sendSwap(self, ALL) }
#endif
       fi;
       d_step { judge() }
     }
  od
}

proctype arbiter() {
  do
  :: atomic {
       if
       :: d_step { applySwap(1) }
       :: d_step { applySwap(2) }
       :: d_step { applySwap(3) }
#if NODES > 2
       :: d_step { applySwap(4) }
       :: d_step { applySwap(5) }
       :: d_step { applySwap(6) }
       :: d_step { applySwap(7) }
#endif
       :: d_step { applyLostClaim() }
       fi;
       d_step { judge() }
     }
  od
}

/* Node 0 is the primary of epoch 1. All others follow it, and are holders. */
init {
  atomic {
    EACH_NODE(a) {
      append(a, FRAME(1, 0));
      role[a] = REPLICA;
      knowledge[a] = CERTAIN;
      CONFIRMED(0, a) = (a > 0)
    }
    role[0] = PRIMARY;
    upstream[0] = NOBODY;
    awaited[0] = ALL & ~BIT(0);
    EACH_NODE(a) { run node(a) }
    a = 0;
    run arbiter()
  }
}
