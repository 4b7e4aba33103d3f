------------------------------ MODULE OneSided ------------------------------
(***************************************************************************)
(* One-sided accepts, for one slot.  The leader writes its value into a    *)
(* region of the acceptor's memory, and the acceptor runs no code for it.  *)
(* It therefore compares no ballots, and does not know that it has voted.  *)
(*                                                                         *)
(* The module is about one acceptor.  The other modules prove agreement    *)
(* from two facts about each acceptor: a vote that was counted is not lost *)
(* (I7), and every promise of a higher ballot reports it (I8).  I39 states *)
(* the same for votes that were counted from completions.                  *)
(*                                                                         *)
(*  - A record has two halves, which arrive and become durable in any      *)
(*    order.  A half holds the ballot that wrote it, which stands for the  *)
(*    value too (I5).  The checksum holds if both are equal.               *)
(*  - A half of `Other' belongs to a record of another slot.  The leader   *)
(*    writes one when the acceptor has released the space.                 *)
(*  - A completion may arrive at any later time.  One with an error has no *)
(*    effect, and so is no step: its write may stop after any half.        *)
(*  - The journal keeps a prefix of its records, so Sync may come early.   *)
(*    But a checkpoint stores the promise without the votes before it.     *)
(*                                                                         *)
(* Paper: M. Aguilera and others, "Microsecond Consensus for Microsecond   *)
(* Applications" (2020), for permissions in place of ballot checks.        *)
(***************************************************************************)
EXTENDS Naturals

CONSTANTS
    MaxBallot,  \* ballots are 1..MaxBallot; 0 is "no ballot"
    Bug         \* "none", or the mistake to plant; see Mistakes

Mistakes == { "none",
    "volatile_counted",       \* a write that was not flushed counts as a vote (S04)
    "promise_before_revoke",  \* the region is read while the leader can still write
    "promise_without_read",   \* the region is not read again after the revocation
    "restart_ignores_region", \* a restart reads only the journal
    "grant_before_durable",   \* the region is granted before the promise is durable
    "released_before_sync",   \* space is released before its vote is in the journal
    "promise_before_sync",    \* the promise rises before the votes are durable
    "last_half_polled" }      \* a record counts as whole when its end has arrived

ASSUME Bug \in Mistakes

VARIABLES
    mem,       \* the acceptor's promise and vote, in volatile memory
    disk,      \* what its journal would give back after a crash
    region,    \* the two halves, as a read sees them
    kept,      \* the two halves, as they are durable
    writer,    \* the ballot whose connection can write, or 0
    phase,     \* "open", "unread" (revoked) or "closed" (revoked and read)
    released,  \* whether the writer may overwrite the record
    counted,   \* the ballots whose leader counted this acceptor's vote
    promises   \* the promises that left, with the ballot of the vote that they report

vars == <<mem, disk, region, kept, writer, phase, released, counted, promises>>

Ballot == 1..MaxBallot
Other  == MaxBallot + 1
Half   == {1, 2}

Init ==
    /\ mem = [bal |-> 0, vbal |-> 0] /\ disk = mem
    /\ region = [h \in Half |-> 0] /\ kept = region
    /\ writer = 0 /\ phase = "closed" /\ released = FALSE
    /\ counted = {} /\ promises = {}

-----------------------------------------------------------------------------
(* The leader, the network card and the memory                             *)

Place(h) ==
    /\ writer # 0
    /\ region' = [region EXCEPT ![h] = IF released THEN Other ELSE writer]
    /\ UNCHANGED <<mem, disk, kept, writer, phase, released, counted, promises>>

\* A flush, or a cache that evicts the line by itself.
Evict(h) ==
    /\ kept' = [kept EXCEPT ![h] = region[h]]
    /\ UNCHANGED <<mem, disk, region, writer, phase, released, counted, promises>>

\* The card acknowledges a flush.  The leader counts the vote now or later.
Complete ==
    /\ writer # 0
    /\ \A h \in Half : region[h] = writer /\ (kept[h] = writer \/ Bug = "volatile_counted")
    /\ counted' = counted \cup {writer}
    /\ UNCHANGED <<mem, disk, region, kept, writer, phase, released, promises>>

-----------------------------------------------------------------------------
(* The acceptor                                                            *)

Grant ==
    /\ phase = "closed" /\ mem.bal # 0
    /\ disk = mem \/ Bug = "grant_before_durable"
    /\ writer' = mem.bal /\ phase' = "open" /\ released' = FALSE
    /\ UNCHANGED <<mem, disk, region, kept, counted, promises>>

\* The acceptor's state after it has read the region.  Only records of the promised ballot count.
AfterRead ==
    IF mem.bal # 0 /\ region[2] = mem.bal /\ (region[1] = mem.bal \/ Bug = "last_half_polled")
    THEN [mem EXCEPT !.vbal = IF region[1] = mem.bal THEN mem.bal ELSE Other]
    ELSE mem

Read ==
    /\ phase = "open"
    /\ mem' = AfterRead
    /\ UNCHANGED <<disk, region, kept, writer, phase, released, counted, promises>>

Release ==
    /\ phase = "open" /\ mem.vbal = writer
    /\ disk = mem \/ Bug = "released_before_sync"
    /\ released' = TRUE
    /\ UNCHANGED <<mem, disk, region, kept, writer, phase, counted, promises>>

Revoke ==
    /\ phase = "open"
    /\ writer' = IF Bug = "promise_before_revoke" THEN writer ELSE 0
    /\ phase' = IF Bug = "promise_without_read" THEN "closed" ELSE "unread"
    /\ UNCHANGED <<mem, disk, region, kept, released, counted, promises>>

ReadAgain ==
    /\ phase = "unread"
    /\ mem' = AfterRead /\ phase' = "closed"
    /\ UNCHANGED <<disk, region, kept, writer, released, counted, promises>>

\* A prepare, an accept or a heartbeat of a higher ballot, or a campaign of this node.
Raise(b) ==
    /\ phase = "closed" /\ b > mem.bal
    /\ disk.vbal = mem.vbal \/ Bug = "promise_before_sync"
    /\ mem' = [mem EXCEPT !.bal = b]
    /\ UNCHANGED <<disk, region, kept, writer, phase, released, counted, promises>>

\* An accept of the promised ballot that arrives as a message.
Vote ==
    /\ mem.bal # 0
    /\ mem' = [mem EXCEPT !.vbal = mem.bal]
    /\ UNCHANGED <<disk, region, kept, writer, phase, released, counted, promises>>

Sync ==
    /\ disk' = mem
    /\ UNCHANGED <<mem, region, kept, writer, phase, released, counted, promises>>

Checkpoint ==
    /\ disk' = [disk EXCEPT !.bal = mem.bal]
    /\ UNCHANGED <<mem, region, kept, writer, phase, released, counted, promises>>

SendPromise ==
    /\ mem.bal # 0 /\ disk = mem /\ mem.vbal # mem.bal
    /\ promises' = promises \cup {mem}
    /\ UNCHANGED <<mem, disk, region, kept, writer, phase, released, counted>>

\* The process ends, and its grant with it.  A loss of power also takes what is not durable.
Crash(power) ==
    /\ mem' = disk /\ writer' = 0
    /\ region' = IF power THEN kept ELSE region
    /\ phase' = IF Bug = "restart_ignores_region" THEN "closed" ELSE "unread"
    /\ UNCHANGED <<disk, kept, released, counted, promises>>

Next ==
    \/ \E h \in Half : Place(h) \/ Evict(h)
    \/ Complete \/ Grant \/ Read \/ Release \/ Revoke \/ ReadAgain \/ Vote \/ Sync
    \/ Checkpoint \/ SendPromise
    \/ \E b \in Ballot : Raise(b)
    \/ \E power \in BOOLEAN : Crash(power)

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* The invariants, numbered as in docs/internals/paxos.md                            *)

\* The acceptor votes only for what a leader proposed.
I2_Validity == mem.vbal # Other

\* Every promise of a higher ballot reports a counted vote, or a later one.
I39_RemoteVotesReported ==
    \A p \in promises : \A b \in counted : b < p.bal => p.vbal >= b
=============================================================================
