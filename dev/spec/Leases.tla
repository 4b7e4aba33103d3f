------------------------------- MODULE Leases --------------------------------
(***************************************************************************)
(* Leases, as in core/src/paxos/grantor.rs and leader/lease.rs: while a    *)
(* leader relies on the grants of a quorum, no successor is elected.       *)
(*                                                                         *)
(* What is abstracted:                                                     *)
(*  - One term.  All higher ballots are one, which any node that is not    *)
(*    bound may promise at any time.                                       *)
(*  - A deadline is the time that remains on its node's clock.  In a tick  *)
(*    each clock advances by 1 or 2, which is a drift bound of 1/3.        *)
(*  - A message can be received at any later time, repeatedly, or never.   *)
(*  - The leader's comparison of clocks and its merging of close rounds    *)
(*    only shorten leases, and are left out.                               *)
(***************************************************************************)
EXTENDS Naturals, FiniteSets

CONSTANTS
    Follower,   \* the voters besides the leader
    Reached,    \* those that receive its messages
    MaxRound,   \* how many rounds of heartbeats it begins
    Term,       \* the duration of a grant on the follower's clock
    Bug         \* "none", or the mistake to plant; see Mistakes

Mistakes == { "none",
    "lease_ignores_drift",          \* the leader counts the whole duration of a grant
    "lease_from_reply",             \* the leader counts from the arrival of the grant
    "lease_of_minority",            \* one grant fewer than a quorum is a lease
    "promise_during_lease",         \* a follower promises while its grant lasts
    "restart_forgets_grant",        \* a restarted follower does not wait
    "lease_before_durable",         \* a follower grants while its journal is empty
    "released_lease_kept",          \* the leader keeps the grants that it has released
    "late_grant_counted",           \* a grant for a released round begins a lease
    "old_release_ends_grant",       \* a release ends the grant of a later round
    "release_ends_inherited",       \* a release ends the wait after a restart
    "lease_after_stop_sign" }       \* the leader relies on its lease after it has proposed a stop-sign

ASSUME Bug \in Mistakes /\ Reached \subseteq Follower

VARIABLES
    role,       \* the leader is "serving", "finishing" a transfer, "stopped" by its stop-sign, or "deposed"
    round,      \* its last round; the heartbeats of all rounds so far are in flight
    worth,      \* worth[r]: what remains of a lease that began with round r
    lease,      \* lease[f]: for how long it still relies on f
    grants,     \* the grants in flight, as <<follower, round>>
    releases,   \* the rounds of the releases in flight
    granted,    \* granted[f]: the highest round that this incarnation of f has granted
    bound,      \* bound[f]: what remains of its last grant
    inherited,  \* inherited[f]: what remains of its wait after a restart
    durable,    \* the followers whose journal holds a promise
    promised    \* the followers that have promised the higher ballot

leader   == <<role, round, worth, lease, releases>>
grantors == <<grants, granted, bound, inherited>>
vars     == <<leader, grantors, durable, promised>>

Max(a, b)   == IF a > b THEN a ELSE b
Minus(a, b) == IF a > b THEN a - b ELSE 0
Zeros(S)    == [x \in S |-> 0]
Majority    == ((Cardinality(Follower) + 1) \div 2) + 1

\* Config::on_other_clock: (1 - bound) / (1 + bound) of the time.
Shortened == IF Bug = "lease_ignores_drift" THEN Term ELSE Term \div 2

Init ==
    /\ role = "serving" /\ round = 0 /\ worth = Zeros(1..MaxRound) /\ lease = Zeros(Reached) /\ releases = {}
    /\ grants = {} /\ granted = Zeros(Reached) /\ bound = Zeros(Reached) /\ inherited = Zeros(Reached)
    /\ durable = {} /\ promised = {}

Tick == \E own \in 1..2, rate \in [Reached -> 1..2] :
    /\ worth'     = [r \in 1..MaxRound |-> Minus(worth[r], own)]
    /\ lease'     = [f \in Reached |-> Minus(lease[f], own)]
    /\ bound'     = [f \in Reached |-> Minus(bound[f], rate[f])]
    /\ inherited' = [f \in Reached |-> Minus(inherited[f], rate[f])]
    /\ UNCHANGED <<role, round, releases, grants, granted, durable, promised>>

\* LeaderLease::begun.  Heartbeats go on during a transfer.
BeginRound ==
    /\ role # "deposed" /\ round < MaxRound
    /\ round' = round + 1
    /\ worth' = [worth EXCEPT ![round + 1] = Shortened]
    /\ UNCHANGED <<role, lease, releases, grantors, durable, promised>>

\* The promise of the leader's ballot becomes durable.  A follower outside the electing quorum follows before that.
Sync(f) ==
    /\ f \notin durable
    /\ durable' = durable \cup {f}
    /\ UNCHANGED <<leader, grantors, promised>>

\* Grantor::may_grant and Grantor::grant.
Grant(f, r) ==
    /\ f \notin promised
    /\ f \in durable \/ Bug = "lease_before_durable"
    /\ grants'  = grants \cup {<<f, r>>}
    /\ granted' = [granted EXCEPT ![f] = Max(@, r)]
    /\ bound'   = [bound EXCEPT ![f] = Term]
    /\ UNCHANGED <<leader, inherited, durable, promised>>

\* Leader::on_grant.
Count(f, r) ==
    /\ worth[r] > 0
    /\ lease' = [lease EXCEPT ![f] = Max(@, IF Bug = "lease_from_reply" THEN Shortened ELSE worth[r])]
    /\ UNCHANGED <<role, round, worth, releases, grantors, durable, promised>>

\* Leader::release_lease, with each take-over that it sends and when it steps down.
Release(next) ==
    /\ role \in {"serving", "finishing"} \/ (role = "stopped" /\ next = "deposed")
    /\ role'     = next
    /\ worth'    = IF Bug = "late_grant_counted" THEN worth ELSE Zeros(1..MaxRound)
    /\ lease'    = IF Bug = "released_lease_kept" THEN lease ELSE Zeros(Reached)
    /\ releases' = releases \cup {round}
    /\ UNCHANGED <<round, grantors, durable, promised>>

\* The leader gives up a transfer, or proposes a stop-sign.
ChangeRole ==
    /\ \/ role = "finishing" /\ role' = "serving"
       \/ role = "serving" /\ role' = "stopped"
    /\ UNCHANGED <<round, worth, lease, releases, grantors, durable, promised>>

\* Grantor::on_release; or Paxos::enter, when the stop-sign is decided.
EndGrant(f) ==
    /\ role = "stopped" \/ \E r \in releases : granted[f] <= r \/ Bug = "old_release_ends_grant"
    /\ bound'     = [bound EXCEPT ![f] = 0]
    /\ inherited' = IF Bug = "release_ends_inherited" THEN [inherited EXCEPT ![f] = 0] ELSE inherited
    /\ UNCHANGED <<leader, grants, granted, durable, promised>>

\* Grantor::new, whether or not the new incarnation has leases.
Restart(f) ==
    /\ granted'   = [granted EXCEPT ![f] = 0]
    /\ bound'     = [bound EXCEPT ![f] = 0]
    /\ inherited' = [inherited EXCEPT ![f] = IF f \in durable /\ Bug # "restart_forgets_grant" THEN Term ELSE 0]
    /\ UNCHANGED <<leader, grants, durable, promised>>

\* Paxos::on_prepare and Paxos::campaign.
Promise(f) ==
    /\ (bound[f] = 0 /\ inherited[f] = 0) \/ Bug = "promise_during_lease"
    /\ promised' = promised \cup {f}
    /\ UNCHANGED <<leader, grantors, durable>>

Next ==
    \/ Tick \/ BeginRound \/ ChangeRole
    \/ \E next \in {"finishing", "deposed"} : Release(next)
    \/ \E grant \in grants : Count(grant[1], grant[2])
    \/ \E f \in Reached, r \in 1..round : Grant(f, r)
    \/ \E f \in Reached \ promised : Sync(f) \/ EndGrant(f) \/ Restart(f) \/ Promise(f)

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* The invariant, numbered as in docs/internals/paxos.md *)

\* Leader::has_lease.
HasLease ==
    /\ role = "serving" \/ (role = "stopped" /\ Bug = "lease_after_stop_sign")
    /\ Cardinality({ f \in Reached : lease[f] > 0 }) + (IF Bug = "lease_of_minority" THEN 2 ELSE 1) >= Majority

\* Followers that the leader does not reach promise at once.  The leader itself promises only when it is deposed.
I36_LeasesExclude == HasLease => Cardinality(promised \cup (Follower \ Reached)) < Majority
=============================================================================
