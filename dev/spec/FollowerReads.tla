---------------------------- MODULE FollowerReads ----------------------------
(***************************************************************************)
(* Reads at a follower, as in core/src/paxos/follower_reads.rs and         *)
(* grantor.rs: a leader with a lease replies to a grant with its commit    *)
(* index, which has every write that was acknowledged before the grant.    *)
(*                                                                         *)
(* What is abstracted:                                                     *)
(*  - The lease is a flag that is down once a successor is elected, which  *)
(*    is what Leases.tla shows.                                            *)
(*  - The log is a count of writes, each acknowledged as it is decided.    *)
(*  - One follower and one read.  The read names the moment up to which it *)
(*    must see all writes: its arrival, less the staleness that it allows. *)
(*  - The follower's clock advances with each reading, and begins again    *)
(*    after a restart.                                                     *)
(***************************************************************************)
EXTENDS Naturals

CONSTANTS
    MaxLog,     \* how many writes may be decided; the leader's predecessor has decided the first
    MaxGrants,  \* how many grants each of the follower's two incarnations sends
    Bug         \* "none", or the mistake to plant; see Mistakes

Mistakes == { "none",
    "index_without_lease",          \* a leader without a lease sends its commit index
    "index_before_barrier",         \* a leader sends its commit index before its first slot is decided
    "index_dated_on_arrival",       \* an index counts for the time of its arrival, not for that of the grant
    "index_of_other_incarnation",   \* the reply to a grant from before a restart counts
    "index_not_applied" }           \* an index counts before it is applied

ASSUME Bug \in Mistakes

VARIABLES
    log,            \* how many writes are acknowledged
    commit,         \* the leader's commit index; 0 until its first slot is decided
    hasLease,
    incarnation,    \* that of the follower
    clock,          \* its reading in the last grant; the grants with all readings so far are in flight
    indexes,        \* the leader's replies in flight
    pending,        \* the reply that waits for slots to be applied, or None
    applied,        \* how many writes the follower has applied
    current,        \* by its own account, it has every write acknowledged before this reading
    read            \* the reading at the read's moment and the writes acknowledged by then, or None

leader   == <<log, commit, hasLease>>
follower == <<incarnation, clock, pending, applied, current, read>>
vars     == <<leader, indexes, follower>>

None == [clock |-> 0, commit |-> 0]

Init ==
    /\ log = 1 /\ commit = 0 /\ hasLease = TRUE /\ indexes = {}
    /\ incarnation = 1 /\ clock = 0 /\ pending = None /\ applied = 0 /\ current = 0 /\ read = None

\* The leader decides its first slot or a write; or a successor decides a write.
Decide ==
    /\ \/ hasLease /\ commit = 0 /\ commit' = log /\ UNCHANGED <<log, hasLease>>
       \/ hasLease /\ log < MaxLog /\ log' = log + 1 /\ commit' = log + 1 /\ UNCHANGED hasLease
       \/ log < MaxLog /\ log' = log + 1 /\ hasLease' = FALSE /\ UNCHANGED commit
    /\ UNCHANGED <<indexes, follower>>

Grant ==
    /\ clock < MaxGrants
    /\ clock' = clock + 1
    /\ UNCHANGED <<leader, indexes, incarnation, pending, applied, current, read>>

\* Leader::on_grant.  A later reply to a grant of the first incarnation would only have a higher index.
Reply(reading) ==
    /\ hasLease \/ Bug = "index_without_lease"
    /\ commit > 0 \/ Bug = "index_before_barrier"
    /\ \A m \in indexes : m.incarnation # incarnation \/ m.clock # reading
    /\ indexes' = indexes \cup {[incarnation |-> incarnation, clock |-> reading, commit |-> commit]}
    /\ UNCHANGED <<leader, follower>>

\* Paxos::on_read_index.  A random offset of the readings distinguishes the incarnations there.
Receive(m) ==
    /\ pending = None /\ m.clock <= clock
    /\ m.incarnation = incarnation \/ Bug = "index_of_other_incarnation"
    /\ pending' = [clock |-> IF Bug = "index_dated_on_arrival" THEN clock ELSE m.clock, commit |-> m.commit]
    /\ UNCHANGED <<leader, indexes, incarnation, clock, applied, current, read>>

Apply ==
    /\ applied < log
    /\ applied' = applied + 1
    /\ UNCHANGED <<leader, indexes, incarnation, clock, pending, current, read>>

\* Grantor::current_at.
Reach ==
    /\ pending # None
    /\ pending.commit <= applied \/ Bug = "index_not_applied"
    /\ current' = IF pending.clock > current THEN pending.clock ELSE current
    /\ pending' = None
    /\ UNCHANGED <<leader, indexes, incarnation, clock, applied, read>>

NameMoment ==
    /\ read = None /\ clock < MaxGrants
    /\ read' = [clock |-> clock, commit |-> log]
    /\ UNCHANGED <<leader, indexes, incarnation, clock, pending, applied, current>>

Restart ==
    /\ incarnation = 1
    /\ incarnation' = 2 /\ clock' = 0 /\ pending' = None /\ applied' = 0 /\ current' = 0 /\ read' = None
    /\ UNCHANGED <<leader, indexes>>

Next ==
    \/ Decide \/ Grant \/ Apply \/ Reach \/ NameMoment \/ Restart
    \/ \E reading \in 1..clock : Reply(reading)
    \/ \E m \in indexes : Receive(m)

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* The invariant, numbered as in docs/internals/paxos.md *)

\* Whenever Service::serve_follower_reads would serve the read, the state has all that it is owed.
I37_StalenessIsBounded == read.clock < current => applied >= read.commit
=============================================================================
