------------------------------ MODULE Versions -------------------------------
(***************************************************************************)
(* The upgrade of a group by one version, as in core/src/paxos/versions.rs *)
(* and leader/upgrade.rs, while replicas restart with either build.        *)
(*                                                                         *)
(* What is abstracted:                                                     *)
(*  - The log is the fate of the settings that raise the version, and      *)
(*    whether anything of the new version was written after them.          *)
(*  - A reply to a round from before the request may state either version. *)
(*    For the same reason, a request is not refused for earlier frames.    *)
(*  - The operator starts no older build while a request waits for its     *)
(*    result.  Once settings are proposed, a replica may get one by        *)
(*    mistake, or because the upgrade was forced without it.               *)
(*  - The members do not change.                                           *)
(***************************************************************************)
EXTENDS Naturals, FiniteSets

CONSTANTS
    Node,       \* the voters
    Old,        \* the group's version; builds of version 1 do not notice settings
    Bug         \* "none", or the mistake to plant; see Mistakes

Mistakes == { "none",
    "upgrade_with_quorum",          \* the confirmations of a quorum are enough
    "upgrade_on_earlier_round",     \* a reply from before the request confirms
    "upgrade_on_any_reply",         \* a reply confirms whatever version it states
    "upgrade_never_expires",        \* the leader goes on after the operator has stopped waiting
    "upgrade_skips_silent",         \* silent voters are left out without force
    "force_skips_old_build",        \* force also leaves out a voter that responds with an older build
    "version_used_when_proposed",   \* the new version is used before its settings are applied
    "old_build_goes_on",            \* a build applies the log beyond settings that it does not support
    "promise_to_old_build" }        \* a node that has applied the settings promises an older build

ASSUME Bug \in Mistakes

VARIABLES
    build,      \* build[n]: the newest version that n supports
    applied,    \* the nodes whose incarnation has applied the slot of the settings, and runs on
    leader,     \* the leader as a set, which is empty between terms
    waiting,    \* whether the operator waits for the result of a request
    upgrade,    \* PendingUpgrade, or None; see Request
    settings,   \* "none", "proposed" or "decided"
    written,    \* whether a command, a stop-sign or a snapshot of the new version was written
    stranded,   \* whether settings were proposed while a voter that force did not excuse ran the older build
    usurped     \* whether an older build was elected although a majority had upgraded

log     == <<settings, written>>
verdict == <<stranded, usurped>>
vars    == <<build, applied, leader, waiting, upgrade, log, verdict>>

New           == Old + 1
None          == [pending |-> FALSE, awaited |-> {}, excused |-> {}, replies |-> {}]
IsMajority(S) == 2 * Cardinality(S) > Cardinality(Node)
Outdated      == { n \in Node : build[n] = Old }
Upgraded      == applied \ Outdated     \* the nodes whose Versions::current is New

Init ==
    /\ build = [n \in Node |-> Old] /\ applied = {} /\ leader = {} /\ waiting = FALSE /\ upgrade = None
    /\ settings = "none" /\ written = FALSE /\ stranded = FALSE /\ usurped = FALSE

Restart(n, version) ==
    /\ version >= build[n] \/ ~waiting
    /\ build'   = [build EXCEPT ![n] = version]
    /\ applied' = applied \ {n}
    /\ leader'  = leader \ {n}
    /\ upgrade' = IF n \in leader THEN None ELSE upgrade
    /\ UNCHANGED <<waiting, log, verdict>>

\* A node refuses the prepare of a build below its current version.  Phase 1 may find proposed settings, or not.
Elect(n) ==
    /\ IsMajority({ voter \in Node : voter \notin Upgraded \/ build[n] = New \/ Bug = "promise_to_old_build" })
    /\ leader'   = {n}
    /\ upgrade'  = None
    /\ settings' \in IF settings = "proposed" THEN {"none", "proposed"} ELSE {settings}
    /\ usurped'  = (n \in Outdated /\ IsMajority(Upgraded))
    /\ UNCHANGED <<build, applied, waiting, written, stranded>>

\* Leader::upgrade.
Request(silent, force) ==
    /\ silent = {} \/ force \/ Bug = "upgrade_skips_silent"
    /\ waiting' = TRUE
    /\ upgrade' = [
            pending |-> TRUE,
            awaited |-> Node \ (leader \cup silent \cup (IF force /\ Bug = "force_skips_old_build" THEN Outdated ELSE {})),
            excused |-> IF force THEN silent ELSE {},
            replies |-> {} ]    \* to rounds that began after the request, as <<sender, version>>
    /\ UNCHANGED <<build, applied, leader, log, verdict>>

Reply(n) ==
    /\ upgrade' = [upgrade EXCEPT !.replies = @ \cup {<<n, build[n]>>}]
    /\ UNCHANGED <<build, applied, leader, waiting, log, verdict>>

\* Leader::confirm_upgrade.
Confirm(n) ==
    /\ \/ <<n, New>> \in upgrade.replies
       \/ <<n, Old>> \in upgrade.replies /\ Bug = "upgrade_on_any_reply"
       \/ Bug = "upgrade_on_earlier_round"
    /\ upgrade' = [upgrade EXCEPT !.awaited = @ \ {n}, !.replies = @ \ {<<n, Old>>, <<n, New>>}]
    /\ UNCHANGED <<build, applied, leader, waiting, log, verdict>>

\* PendingUpgrade::until has passed.
Expire ==
    /\ waiting
    /\ waiting' = FALSE
    /\ upgrade' = IF Bug = "upgrade_never_expires" THEN upgrade ELSE None
    /\ UNCHANGED <<build, applied, leader, log, verdict>>

\* Leader::attach_upgrade.
Propose ==
    /\ upgrade.pending
    /\ upgrade.awaited = {} \/ (Bug = "upgrade_with_quorum" /\ IsMajority(Node \ upgrade.awaited))
    /\ settings' = "proposed"
    /\ upgrade'  = None
    /\ stranded' = (Outdated \ upgrade.excused # {})
    /\ UNCHANGED <<build, applied, leader, waiting, written, usurped>>

Decide ==
    /\ settings = "proposed" /\ leader # {}
    /\ settings' = "decided"
    /\ UNCHANGED <<build, applied, leader, waiting, upgrade, written, verdict>>

\* Paxos::supports_version: an older build halts here instead, unless it is of version 1.
Apply(n) ==
    /\ settings = "decided"
    /\ build[n] = New \/ Old = 1 \/ Bug = "old_build_goes_on"
    /\ applied' = applied \cup {n}
    /\ UNCHANGED <<build, leader, waiting, upgrade, log, verdict>>

\* Versions::usable at the leader; any node for its snapshots.
Write ==
    /\ Upgraded # {} \/ (Bug = "version_used_when_proposed" /\ settings = "proposed")
    /\ written' = TRUE
    /\ UNCHANGED <<build, applied, leader, waiting, upgrade, settings, verdict>>

Next ==
    \/ Expire \/ Propose \/ Decide \/ Write
    \/ \E n \in Node : Elect(n) \/ Apply(n) \/ Restart(n, Old) \/ Restart(n, New)
    \/ \E n \in upgrade.awaited : Reply(n) \/ Confirm(n)
    \/ /\ settings = "none" /\ leader \ Outdated # {}
       /\ \E silent \in SUBSET (Node \ leader), force \in BOOLEAN : Request(silent, force)

Spec == Init /\ [][Next]_vars

-----------------------------------------------------------------------------
(* The invariants, numbered as in docs/internals/paxos.md *)

I38_EveryVoterSupports == ~stranded

I38_NothingBeforeUpgrade == written => settings = "decided"

\* The state of an older build is wrong beyond the settings.  It halts, or else is not elected by upgraded nodes.
I38_OldBuildIsFenced == ~usurped /\ (Old > 1 => applied \cap Outdated = {})
=============================================================================
