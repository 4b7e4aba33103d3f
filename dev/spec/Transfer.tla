------------------------------ MODULE Transfer -------------------------------
(***************************************************************************)
(* A planned change of the leader, as in core/src/paxos/steering.rs and    *)
(* leader/transfer.rs.  Agreement does not depend on it, because the       *)
(* successor runs an ordinary phase 1.  The question is whether a client   *)
(* notices, and whether the successor can lead.                            *)
(*                                                                         *)
(* What is abstracted:                                                     *)
(*  - One term, and no election by timeout.  Leases.tla has the release.   *)
(*  - A deadline is the number of ticks that remain; clocks do not drift.  *)
(*  - A message can be received at any later time, repeatedly, or never.   *)
(*    Only the successor's prepare reaches the leader within a tick, as    *)
(*    the code assumes of the last quarter of election_max.                *)
(*  - Any follower may volunteer at any time: it may have received an old  *)
(*    nomination, or have a priority.  Only its last offer is in flight.   *)
(***************************************************************************)
EXTENDS Naturals, FiniteSets

CONSTANTS
    Follower,   \* the voters besides the leader
    Preferred,  \* those whose priority is higher than the leader's
    Isolated,   \* those that reach the leader, but no quorum
    Behind,     \* those that lag by more than a window
    Patience,   \* election_max in ticks
    Bug         \* "none", or the mistake to plant; see Mistakes

Mistakes == { "none",
    "take_over_with_requests",      \* the leader sends take-over while a request is open
    "requests_while_finishing",     \* the leader accepts requests while it hands over
    "late_take_over",               \* a successor campaigns after its offer has ended
    "offer_without_margin",         \* an offer lasts as long as the leader waits
    "second_volunteer",             \* the leader takes another volunteer while it hands over
    "unwanted_volunteer",           \* the leader takes a volunteer without a nomination or a higher priority
    "volunteer_without_quorum",     \* a node volunteers without reaching a quorum
    "volunteer_far_behind",         \* a node volunteers although it lags
    "drained_takes_over" }          \* a node that was drained after its offer campaigns

ASSUME Bug \in Mistakes

VARIABLES
    transfer,   \* LeaderTransfer: its phase, the nominees or the successor, the offer's time, and the leader's time
    busy,       \* whether a command or a read is open at the leader
    wanted,     \* whether the last volunteer that the leader took was nominated or is preferred
    drained,    \* the followers that an operator has drained
    offers,     \* the messages `volunteer` in flight, as <<sender, time until the offer ends>>
    takeOvers,  \* the messages `take-over` in flight, as <<receiver, time until its offer ends>>
    candidates, \* the followers that campaign
    prepareDue  \* whether a tick has passed since the first did

leader == <<transfer, busy, wanted>>
others == <<drained, offers, candidates, prepareDue>>
vars   == <<leader, takeOvers, others>>

Phase(name, nodes, offer, wait) == [phase |-> name, nodes |-> nodes, offer |-> offer, wait |-> wait]
Idle    == Phase("none", {}, 0, 0)
Less(t) == IF t > 0 THEN t - 1 ELSE 0

Init ==
    /\ transfer = Idle /\ busy = FALSE /\ wanted = TRUE
    /\ drained = {} /\ offers = {} /\ takeOvers = {} /\ candidates = {} /\ prepareDue = FALSE

Tick ==
    /\ ~prepareDue
    /\ prepareDue' = (candidates # {})
    /\ transfer'   = [transfer EXCEPT !.offer = Less(@), !.wait = Less(@)]
    /\ offers'     = { <<m[1], Less(m[2])>> : m \in offers }
    /\ takeOvers'  = { <<m[1], Less(m[2])>> : m \in takeOvers }
    /\ UNCHANGED <<busy, wanted, drained, candidates>>

\* The open requests end, or new ones arrive unless Paxos::holds_requests.
Serve ==
    /\ busy \/ transfer.phase # "finishing" \/ Bug = "requests_while_finishing"
    /\ busy' = ~busy
    /\ UNCHANGED <<transfer, wanted, takeOvers, others>>

\* Leader::seek_successor.  It may stop seeking at any time.
Seek(nominees) ==
    /\ transfer = Idle
    /\ transfer' = Phase("seeking", nominees, 0, 0)
    /\ UNCHANGED <<busy, wanted, takeOvers, others>>

Drain(f) ==
    /\ drained = {} /\ candidates = {}
    /\ drained' = {f}
    /\ UNCHANGED <<leader, takeOvers, offers, candidates, prepareDue>>

\* Paxos::check_quorum and Paxos::count_reached.
Volunteer(f) ==
    /\ f \notin drained \cup candidates
    /\ f \notin Isolated \/ Bug = "volunteer_without_quorum"
    /\ f \notin Behind \/ Bug = "volunteer_far_behind"
    /\ offers' = { m \in offers : m[1] # f } \cup {<<f, IF Bug = "offer_without_margin" THEN Patience ELSE Patience - 1>>}
    /\ UNCHANGED <<leader, takeOvers, drained, candidates, prepareDue>>

\* Leader::on_volunteer, and the end of its burst.
Choose(m) ==
    /\ CASE transfer.phase = "none"      -> m[1] \in Preferred \/ Bug = "unwanted_volunteer"
         [] transfer.phase = "seeking"   -> m[1] \in transfer.nodes
         [] transfer.phase = "finishing" -> Bug = "second_volunteer"
    /\ transfer' = Phase("finishing", {m[1]}, m[2], Patience)
    /\ wanted'   = (m[1] \in Preferred \cup transfer.nodes)
    /\ UNCHANGED <<busy, takeOvers, others>>

\* Leader::hand_over.
HandOver ==
    /\ transfer.phase = "finishing"
    /\ ~busy \/ Bug = "take_over_with_requests"
    /\ takeOvers' = takeOvers \cup { <<f, transfer.offer>> : f \in transfer.nodes }
    /\ UNCHANGED <<leader, others>>

\* Leader::continue_transfer: the leader serves on under its ballot.
GiveUp ==
    /\ transfer # Idle /\ transfer.wait = 0
    /\ transfer' = Idle
    /\ UNCHANGED <<busy, wanted, takeOvers, others>>

\* Paxos::on_take_over.  From here on the prepare may depose the leader in any state.
TakeOver(m) ==
    /\ m[2] > 0 \/ Bug = "late_take_over"
    /\ m[1] \notin drained \/ Bug = "drained_takes_over"
    /\ candidates' = candidates \cup {m[1]}
    /\ UNCHANGED <<leader, takeOvers, drained, offers, prepareDue>>

Next ==
    \/ Tick \/ Serve \/ HandOver \/ GiveUp
    \/ Seek(Follower)
    \/ \E f \in Follower : Seek({f}) \/ Drain(f) \/ Volunteer(f)
    \/ \E m \in offers : Choose(m)
    \/ \E m \in takeOvers : TakeOver(m)

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* The invariants, numbered as in docs/internals/paxos.md *)

\* A leader that is deposed with an open request cannot report its outcome.
I34_NoClientInDoubt == candidates # {} => ~busy

I34_OneSuccessor == Cardinality(candidates) <= 1

I34_SuccessorIsEligible == candidates # {} => wanted /\ candidates \cap (Isolated \cup Behind \cup drained) = {}
=============================================================================
