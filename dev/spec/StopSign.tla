------------------------------- MODULE StopSign -------------------------------
(***************************************************************************)
(* Phase 1 with stop-signs, as `Candidate::respect_stop_sign' does it.     *)
(*                                                                         *)
(* Reconfiguration.tla lets leaders propose above a stop-sign, and         *)
(* therefore has to decide slots in order.  The core decides in any order. *)
(* That is safe if no quorum ever votes above a stop-sign that a quorum    *)
(* votes for, which this module checks within one configuration.           *)
(*                                                                         *)
(* Ballots take place one after the other, each in one step: its leader    *)
(* reads the votes of a quorum and proposes, and any acceptors vote for    *)
(* each proposal.  That loses nothing, because an acceptor's own steps are *)
(* in the order of their ballots in every run.                             *)
(*                                                                         *)
(* Paper: L. Lamport, D. Malkhi, L. Zhou, "Stoppable Paxos" (2008).        *)
(***************************************************************************)
EXTENDS Naturals, FiniteSets, TLC

CONSTANTS Node, MaxBallot, MaxSlot, Bug

ASSUME Bug \in { "none",
    "overtaken_stop_sign_adopted",  \* a stop-sign is proposed again despite a later vote above it
    "stop_sign_below_votes_dropped",  \* any vote above a stop-sign drops it, even an older one
    "second_change_while_open",     \* a leader proposes above its own stop-sign
    "change_before_recovery" }      \* a new leader stops below slots that its predecessor left open

VARIABLES
    ballot,  \* the next ballot
    vote,    \* vote[n][s]: the ballot and the value of the last vote
    chosen   \* the pairs of a slot and a value that a quorum voted for in one ballot

vars == <<ballot, vote, chosen>>

Slot        == 1..MaxSlot
IsQuorum(Q) == 2 * Cardinality(Q) > Cardinality(Node)

\* A value is named by the ballot that first proposed it.
None      == 0
Batch(b)  == 2 * b
Stop(b)   == 2 * b + 1
IsStop(v) == v % 2 = 1

Init ==
    /\ ballot = 1
    /\ vote   = [n \in Node |-> [s \in Slot |-> <<0, None>>]]
    /\ chosen = {}

Best(Q, s) == vote[CHOOSE n \in Q : \A m \in Q : vote[m][s][1] =< vote[n][s][1]][s]

IsOvertaken(Q, s) ==
    /\ Bug # "overtaken_stop_sign_adopted"
    /\ \E t \in (s + 1)..MaxSlot :
        Best(Q, t)[1] > IF Bug = "stop_sign_below_votes_dropped" THEN 0 ELSE Best(Q, s)[1]

\* The values that the reports of Q bind the leader to.
Bound(Q) == [s \in Slot |-> IF IsStop(Best(Q, s)[2]) /\ IsOvertaken(Q, s) THEN None ELSE Best(Q, s)[2]]

\* What the leader proposes if it wants to stop at the slots in `stops'.
Wanted(bound, stops, s) ==
    IF bound[s] # None THEN bound[s]
    ELSE IF s \in stops /\ (Bug = "change_before_recovery" \/ \A t \in s..MaxSlot : bound[t] = None)
    THEN Stop(ballot) ELSE Batch(ballot)

Proposal(bound, stops) == [s \in Slot |->
    IF Bug # "second_change_while_open" /\ \E t \in 1..(s - 1) : IsStop(Wanted(bound, stops, t))
    THEN None ELSE Wanted(bound, stops, s)]

Next ==
    /\ ballot =< MaxBallot
    /\ \E p \in { Proposal(Bound(Q), stops) : Q \in { P \in SUBSET Node : IsQuorum(P) }, stops \in SUBSET Slot } :
        \* No leader reads the votes of the last ballot, so only the worst case matters there.
        \E voters \in [Slot -> IF ballot = MaxBallot THEN {Node} ELSE SUBSET Node] :
            /\ vote' = [n \in Node |-> [s \in Slot |->
                    IF p[s] # None /\ n \in voters[s] THEN <<ballot, p[s]>> ELSE vote[n][s]]]
            /\ chosen' = chosen \cup { <<s, p[s]>> : s \in { t \in Slot : p[t] # None /\ IsQuorum(voters[t]) } }
            /\ ballot' = ballot + 1

Spec == Init /\ [][Next]_vars

Symmetry == Permutations(Node)

I1_Agreement == \A a, b \in chosen : a[1] = b[1] => a[2] = b[2]

C1_NothingAboveStopSign == \A a, b \in chosen : IsStop(a[2]) => b[1] =< a[1]
=============================================================================
