----------------------------- MODULE StaleCommit -----------------------------
(***************************************************************************)
(* One run of MultiPaxos, which shows why a node ignores a commit index    *)
(* from below its promise.  It has five nodes and five ballots, which is   *)
(* too much for a search, so a script chooses each step among those of     *)
(* Next.  With the rule, the run ends before node 4 takes the index.       *)
(*                                                                         *)
(* Node b leads ballot b.  The odd ballots propose a value v for the one   *)
(* slot, and the even ones a value u.                                      *)
(***************************************************************************)
EXTENDS MultiPaxos

VARIABLE step  \* the position of the next step in the script

\* A step is an action, its node, and the ballot or the peer that it concerns.
Script == <<
    \* Ballot 1 proposes v, and node 4 votes for it.
    <<"propose", 1, 1>>, <<"vote", 4, 1>>,
    \* Ballot 2 finds no vote.
    <<"campaign", 2, 2>>, <<"promise", 3, 2>>, <<"promise", 5, 2>>, <<"propose", 2, 2>>, <<"vote", 2, 2>>,
    \* Ballot 3 finds v at node 4.
    <<"campaign", 3, 3>>, <<"promise", 4, 3>>, <<"promise", 5, 3>>, <<"propose", 3, 3>>, <<"vote", 3, 3>>,
    \* Ballot 4 finds u at node 2.  Its leader has not voted yet, so its last vote is that of ballot 1.
    <<"campaign", 4, 4>>, <<"promise", 2, 4>>, <<"promise", 5, 4>>, <<"propose", 4, 4>>,
    \* Ballot 5 finds v at node 3, and decides it.
    <<"campaign", 5, 5>>, <<"promise", 2, 5>>, <<"promise", 3, 5>>, <<"propose", 5, 5>>,
    <<"vote", 2, 5>>, <<"vote", 3, 5>>, <<"vote", 5, 5>>, <<"decide", 5, 5>>,
    \* Node 1 learns what it proposed, so it leads on.  Its commit index reaches node 4.
    <<"learn", 1, 5>>, <<"commit", 4, 1>>,
    \* Node 4 now announces the slot under ballot 4, which decides a vote for u.
    <<"vote", 1, 4>>, <<"commit", 1, 4>> >>

Take(action, n, x) ==
    \/ action = "campaign" /\ Campaign(n, x)
    \/ action = "promise"  /\ \E m \in prepares : m.b = x /\ RecvPrepare(n, m)
    \/ action = "propose"  /\ Propose(n, x, 1)
    \/ action = "vote"     /\ \E m \in proposes : m.b = x /\ RecvPropose(n, m)
    \/ action = "decide"   /\ \E m \in proposes : m.b = x /\ Decide(n, m)
    \/ action = "commit"   /\ \E m \in commits : m.b = x /\ RecvCommit(n, m, 1)
    \/ action = "learn"    /\ Learn(n, x, 1)

ScriptInit == InitLed /\ step = 1

ScriptNext ==
    /\ step =< Len(Script)
    /\ Take(Script[step][1], Script[step][2], Script[step][3])
    /\ Next
    /\ step' = step + 1

ScriptSpec == ScriptInit /\ [][ScriptNext]_<<vars, step>>
=============================================================================
