------------------------------ MODULE Liveness ------------------------------
(***************************************************************************)
(* Liveness of MultiPaxos (I19, without its time bound).  This module adds *)
(* no variable and no action, only two assumptions:                        *)
(*                                                                         *)
(*  - A stable leader.  No node campaigns above `LeaderBallot', and its    *)
(*    owner does not restart once it has campaigned with it.  Lower        *)
(*    ballots may compete before and after that.  The election is assumed, *)
(*    because it depends on timeouts, which MultiPaxos does not have.      *)
(*  - Weak fairness for the nodes in `Responsive', a quorum that includes  *)
(*    the leader, and for the messages of `LeaderBallot'.  Messages stay   *)
(*    in their sets, so this stands for retransmission.  Any other node    *)
(*    may stop at any step, and any other message may be lost.             *)
(*                                                                         *)
(* Use no SYMMETRY, VIEW or CONSTRAINT with this module: they can hide a   *)
(* behavior that violates liveness.                                        *)
(***************************************************************************)
EXTENDS MultiPaxos

CONSTANTS
    LeaderBallot, \* the ballot of the stable leader
    Responsive,   \* the nodes that keep taking steps
    Stable        \* whether the leader is stable; FALSE shows that the assumption is needed

Leader == Owner(LeaderBallot)

ASSUME LeaderBallot \in Ballot
ASSUME Leader \in Responsive

\* The nodes that must decide: the leader, and the responsive nodes that may learn from it.
Deciders == {Leader} \cup (Responsive \cap Learners)

-----------------------------------------------------------------------------
(* The assumptions                                                         *)

\* Only campaigns and restarts are restricted.  A leader that steps down by a rule of the
\* protocol is not excluded, and would violate the properties.
LeaderIsStable ==
    /\ \A m \in prepares' : m.b =< LeaderBallot
    /\ lead[Leader] = LeaderBallot => ~ Restart(Leader)

StableNext == Next /\ (Stable => LeaderIsStable)

\* Each fair action must imply StableNext.  Otherwise a behavior in which it stays enabled would
\* count as unfair, and the properties would hold for it vacuously.
LeaderCampaigns   == Campaign(Leader, LeaderBallot)
LeaderProposes(s) == lead[Leader] = LeaderBallot /\ Propose(Leader, LeaderBallot, s)
LeaderDecides     == lead[Leader] = LeaderBallot /\ \E m \in proposes : m.b = LeaderBallot /\ Decide(Leader, m)
Promises(n)       == \E m \in prepares : m.b = LeaderBallot /\ RecvPrepare(n, m)
Accepts(n)        == \E m \in proposes : m.b = LeaderBallot /\ RecvPropose(n, m)
CatchesUp(n)      == \E s \in Slot : Learn(n, Leader, s)

\* Fairness of LeaderProposes means that clients have a batch for every free slot.  The other
\* actions need no condition for each slot, because each can occur only finitely often.
Fairness ==
    /\ WF_vars(LeaderCampaigns)
    /\ \A s \in Slot : WF_vars(LeaderProposes(s))
    /\ WF_vars(LeaderDecides)
    /\ \A n \in Responsive : WF_vars(Promises(n))
    /\ \A n \in Responsive : WF_vars(Accepts(n))
    /\ \A n \in Deciders \ {Leader} : WF_vars(CatchesUp(n))

FairSpec    == Init    /\ [][StableNext]_vars /\ Fairness
FairSpecLed == InitLed /\ [][StableNext]_vars /\ Fairness
UnfairSpec  == Init    /\ [][StableNext]_vars

-----------------------------------------------------------------------------
(* The properties                                                          *)

\* The values that the stable leader has proposed at slot s: at most one (I5).
Proposed(s) == { m.v : m \in { p \in proposes : p.b = LeaderBallot /\ p.s = s } }

\* Every value that the stable leader proposes is decided.  A proposal of a lower ballot may be
\* replaced by another value; its client then retries.
I19_ProposalsAreDecided ==
    \A s \in Slot : (Proposed(s) # {}) ~> (\A n \in Deciders : decided[n][s] \in Proposed(s))

\* Every slot is decided and applied.  A leader that never proposes satisfies the property above,
\* but not this one.
I19_LogIsApplied == <>[](\A n \in Deciders : Len(applied[n]) = MaxSlot)
=============================================================================
