-------------------------------- MODULE Craq --------------------------------
(***************************************************************************)
(* One key of examples/craq: reads at every member, while members are      *)
(* removed, return and synchronise, and each has its own, older table.     *)
(*                                                                         *)
(* What is abstracted:                                                     *)
(*  - The managers are the sequence of their tables: agreement is          *)
(*    MultiPaxos's.  The last serving member is never removed, because the *)
(*    chain waits for it.                                                  *)
(*  - A lease ends in the step that removes its member, which is the       *)
(*    latest it can end.                                                   *)
(*  - A message is sent, received and made durable in one step.  Late      *)
(*    messages and crashes within a write are left to the simulation.      *)
(*  - A read is no step: Linearizable constrains what a member would       *)
(*    return in each state.  A version query is a read at the tail.        *)
(*                                                                         *)
(* Paper: J. Terrace, M. Freedman, "Object Storage on CRAQ" (2009).        *)
(***************************************************************************)
EXTENDS Naturals, Sequences

CONSTANTS
    Members,    \* members are 1..Members, at most four
    MaxWrites,  \* versions are 1..MaxWrites; 0 is the initial one
    MaxTables,  \* how many tables the managers may decide
    Bug         \* "none", or the mistake to plant; see Mistakes

Mistakes == { "none",
    "dirty_read",             \* a member returns its newest version
    "tail_not_asked",         \* a member returns its clean version of a dirty key
    "dirty_tail_replies",     \* the tail does so while a syncing member follows it
    "removed_within_lease",   \* a removed member still serves
    "serves_while_syncing",   \* a member serves before it is synchronised
    "chain_version_ignored",  \* a member copies from a tail that has another table
    "sync_skips_dirty",       \* only the tail's clean version is copied
    "dirty_versions_kept" }   \* a returning member keeps its dirty versions

ASSUME Bug \in Mistakes

VARIABLES
    tables,   \* the decided tables: the write path, and how many members at its front serve
    view,     \* view[m]: the number of m's table
    leased,   \* the members with a lease
    newest,   \* newest[m]: the newest version on m's disk
    clean,    \* clean[m]: the newest version that m treats as committed
    synced,   \* whether the syncing member is up to date in the current table
    written,  \* how many writes were accepted
    committed \* the newest version that any member has committed: what a read must return

vars == <<tables, view, leased, newest, clean, synced, written, committed>>

Member == 1..Members
Max(a, b) == IF a > b THEN a ELSE b

Current == tables[Len(tables)]
TableOf(m) == tables[view[m]]
OnPath(t) == { t.path[i] : i \in 1..Len(t.path) }
Serving(t) == { t.path[i] : i \in 1..t.serving }
TailOf(t) == t.path[t.serving]
EndOf(t) == t.path[Len(t.path)]

\* Both members have the same table, in which n follows m.
Linked(m, n) ==
    /\ view[m] = view[n]
    /\ LET p == TableOf(m).path IN \E i \in 2..Len(p) : p[i - 1] = m /\ p[i] = n

Serves(m) ==
    /\ m \in leased
    /\ m \in (IF Bug = "serves_while_syncing" THEN OnPath(TableOf(m)) ELSE Serving(TableOf(m)))

Init ==
    /\ tables = << [path |-> SubSeq(<<1, 2, 3, 4>>, 1, Members), serving |-> Members] >>
    /\ view = [m \in Member |-> 1]
    /\ leased = Member
    /\ newest = [m \in Member |-> 0]
    /\ clean = [m \in Member |-> 0]
    /\ synced = FALSE
    /\ written = 0
    /\ committed = 0

-----------------------------------------------------------------------------
\* Members

Write(m) ==
    /\ written < MaxWrites /\ Serves(m) /\ m = Head(TableOf(m).path)
    /\ written' = written + 1
    /\ newest' = [newest EXCEPT ![m] = written + 1]
    /\ UNCHANGED <<tables, view, leased, clean, synced, committed>>

Update(m, n) ==
    /\ newest[m] > clean[m] /\ newest[m] > newest[n] /\ Linked(m, n)
    /\ newest' = [newest EXCEPT ![n] = newest[m]]
    /\ UNCHANGED <<tables, view, leased, clean, synced, written, committed>>

Commit(m) ==
    /\ newest[m] > clean[m] /\ m = EndOf(TableOf(m))
    /\ clean' = [clean EXCEPT ![m] = newest[m]]
    /\ committed' = Max(committed, newest[m])
    /\ UNCHANGED <<tables, view, leased, newest, synced, written>>

Ack(m, n) ==
    /\ clean[n] > clean[m] /\ Linked(m, n)
    /\ clean' = [clean EXCEPT ![m] = clean[n]]
    /\ UNCHANGED <<tables, view, leased, newest, synced, written, committed>>

Sync(m) ==
    LET tail == TailOf(TableOf(m))
        copy == IF Bug = "sync_skips_dirty" THEN clean[tail] ELSE newest[tail]
    IN  /\ m \in OnPath(TableOf(m)) \ Serving(TableOf(m))
        /\ (view[tail] = view[m] \/ Bug = "chain_version_ignored")
        /\ newest' = [newest EXCEPT ![m] = Max(newest[m], copy)]
        /\ synced' = (synced \/ view[m] = Len(tables))
        /\ UNCHANGED <<tables, view, leased, clean, written, committed>>

Heartbeat(m) ==
    /\ view[m] < Len(tables)
    /\ view' = [view EXCEPT ![m] = Len(tables)]
    /\ leased' = leased \cup {m}
    /\ UNCHANGED <<tables, newest, clean, synced, written, committed>>

-----------------------------------------------------------------------------
\* Managers

Decide(path, serving) ==
    /\ Len(tables) < MaxTables
    /\ tables' = Append(tables, [path |-> path, serving |-> serving])
    /\ synced' = FALSE

Remove(i) ==
    LET p == Current.path
    IN  /\ Serving(Current) # {p[i]}
        /\ Decide(SubSeq(p, 1, i - 1) \o SubSeq(p, i + 1, Len(p)),
                  IF i <= Current.serving THEN Current.serving - 1 ELSE Current.serving)
        /\ leased' = IF Bug = "removed_within_lease" THEN leased ELSE leased \ {p[i]}
        /\ UNCHANGED <<view, newest, clean, written, committed>>

Join(m) ==
    /\ view[m] = Len(tables) /\ m \notin OnPath(Current) /\ Current.serving = Len(Current.path)
    /\ Decide(Append(Current.path, m), Current.serving)
    /\ \E kept \in {0, clean[m]} :  \* it may have lost its record of the commit, or its disk
        /\ clean' = [clean EXCEPT ![m] = kept]
        /\ newest' = IF Bug = "dirty_versions_kept" THEN newest ELSE [newest EXCEPT ![m] = kept]
    /\ UNCHANGED <<view, leased, written, committed>>

Promote ==
    /\ synced
    /\ Decide(Current.path, Current.serving + 1)
    /\ UNCHANGED <<view, leased, newest, clean, written, committed>>

Next ==
    \/ \E m \in Member : Write(m) \/ Commit(m) \/ Sync(m) \/ Heartbeat(m) \/ Join(m)
    \/ \E m, n \in Member : Update(m, n) \/ Ack(m, n)
    \/ \E i \in 1..Len(Current.path) : Remove(i)
    \/ Promote

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
\* The versions that m may return without waiting.
Readable(m) ==
    IF newest[m] = clean[m] \/ Bug = "dirty_read" THEN {newest[m]}
    ELSE IF Bug = "tail_not_asked" THEN {clean[m]}
    ELSE IF Bug = "dirty_tail_replies" /\ m = TailOf(TableOf(m)) /\ m # EndOf(TableOf(m)) THEN {clean[m]}
    ELSE {}

Linearizable == \A m \in Member : Serves(m) => Readable(m) \subseteq {committed}

Replicated == \A m \in Serving(Current) : newest[m] >= committed

Leased == \A m \in Member : Serves(m) => m \in Serving(Current)
=============================================================================
