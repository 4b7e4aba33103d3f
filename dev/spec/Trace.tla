-------------------------------- MODULE Trace --------------------------------
(***************************************************************************)
(* The steps that the replicas of one group may take.  The checker walks   *)
(* an exported run (docs/internals/trace.md), one line in each step.  A    *)
(* line that breaks a rule enables no action: the checker prints the line  *)
(* and the rule, and reports a deadlock.  No rule looks at a later line.   *)
(*                                                                         *)
(* A node is bound by what it has sent or recovered.  Its device may hold  *)
(* more: promises and votes whose replies a crash has prevented.           *)
(*                                                                         *)
(* A checker hashes every state, so the state is kept small: a message is  *)
(* the number of its line, and a vote is the line of its proposal.  What   *)
(* grows with the run is a sequence, which is hashed faster than a set.    *)
(***************************************************************************)
EXTENDS Integers, FiniteSets, Sequences, TLC

CONSTANTS
    Node,       \* the numbers of the nodes
    Events      \* the lines as records, from "config" to an added "end", without those of "durable"

VARIABLES
    line,       \* the line that the next step takes
    event,      \* its record
    process,    \* process[n]: what a crash of n ends; see Started
    device,     \* device[n]: what n keeps in a crash, apart from votes; see Blank
    accepted,   \* accepted[n]: the votes that n has acknowledged
    remote,     \* remote[n]: the votes that leaders have written into the region of n
    reported,   \* reported[n]: further votes that a promise or a restart of n has shown
    tally,      \* the accepted and remote votes in undecided slots, as <<vote, voter>>
    ballots,    \* ballots[b]: the campaign and the term of b; see Campaign
    proposals,  \* proposals[s + 1]: the proposals at slot s
    stopSigns,  \* stopSigns[v]: the configuration that the value v names
    configs,    \* configs[e + 1]: the decided configuration of epoch e
    decided,    \* decided[s + 1]: the proposal by which slot s was first decided, or 0
    history,    \* history[s + 1]: the line in which slot s was first applied
    snapshots   \* the slots of which some node has had a durable snapshot

votes   == <<accepted, remote, reported, tally>>
leaders == <<ballots, proposals, stopSigns>>
results == <<configs, decided, history, snapshots>>
state   == <<process, device, votes, leaders, results>>

\* tla-checker copies a record for r.f and not for r["f"], so the frequent fields have the second form.
kind   == event["e"]
node   == event["n"]
ballot == event["b"]
slot   == event["s"]
value  == event["v"]
me     == process[node]

SlotOf(p)   == Events[p]["s"]
BallotOf(p) == Events[p]["b"]
ValueOf(p)  == Events[p]["v"]

Rule(name, holds) == IF holds THEN TRUE ELSE PrintT(<<"rejected", line, name>>) /\ FALSE

Elements(list) == { list[k] : k \in DOMAIN list }

Started(i) == [
    incarnation |-> i,
    phase   |-> "recovering",   \* then possibly "amnesiac", "up", possibly "halted", and "down"
    epoch   |-> 0,
    leads   |-> 0,              \* the ballot under which it leads, or 0
    applied |-> 0,              \* the next slot to apply, or -1 until a snapshot is installed
    reads   |-> {} ]            \* the reads that wait; see Ask

Blank == [
    promised |-> 0,
    snapshot |-> 0,             \* the slot of its durable snapshot
    prefix   |-> 0,             \* it has applied the slots below this one in some incarnation
    learned  |-> {},            \* the later slots of which it has learned the decision
    lost     |-> FALSE ]        \* whether the device replaces a lost one

Init ==
    /\ line      = 2
    /\ event     = Events[2]
    /\ process   = [n \in Node |-> [Started(0) EXCEPT !.phase = "down"]]
    /\ device    = [n \in Node |-> Blank]
    /\ accepted  = [n \in Node |-> <<>>]
    /\ remote    = [n \in Node |-> <<>>]
    /\ reported  = [n \in Node |-> {}]
    /\ tally     = {}
    /\ ballots   = <<>>
    /\ proposals = <<>>
    /\ stopSigns = <<>>
    /\ configs   = << [epoch |-> 0, first |-> 0, voters |-> Events[1].voters, members |-> Events[1].voters] >>
    /\ decided   = <<>>
    /\ history   = <<>>
    /\ snapshots = {0}

-----------------------------------------------------------------------------
(* Configurations, ballots and votes *)

Voters(e)      == configs[e + 1]["voters"]
IsQuorum(Q, e) == Q \subseteq Voters(e) /\ 2 * Cardinality(Q) > Cardinality(Voters(e))
HasEnded(e, s) == e + 1 < Len(configs) /\ configs[e + 2]["first"] <= s
EpochOf(b)     == ballots[b]["epoch"]
Owner(b)       == b % 256

ProposalsAt(s) == IF 0 <= s /\ s < Len(proposals) THEN proposals[s + 1] ELSE {}
IsDecided(s)   == s < Len(decided) /\ decided[s + 1] > 0
AreDecided(from, to) == to <= Len(decided) /\ \A s \in from..(to - 1) : decided[s + 1] > 0

\* The votes that this node's journal is known to have held.
held == Elements(accepted[node]) \cup reported[node]

\* The proposal that this line votes for, as a set that is empty if there is none.
voted == { p \in ProposalsAt(slot) : BallotOf(p) = ballot /\ ValueOf(p) = value }

\* The proposals that the votes <<slot, ballot, value>> of this promise or restart are for.
listed == UNION { { p \in ProposalsAt(a[1]) : BallotOf(p) = a[2] /\ ValueOf(p) = a[3] } : a \in event.acc }

\* Whether the promise or restart m has the vote p or a later one, or begins above its slot.
Covers(m, p) == SlotOf(p) < SlotOf(m) \/ \E a \in Events[m].acc : a[1] = SlotOf(p) /\ a[2] >= BallotOf(p)

\* A promise owes the votes of lower ballots in its configuration, unless they lie above a decided stop-sign.
Respects(m, p) ==
    \/ Covers(m, p)
    \/ BallotOf(p) >= BallotOf(m)
    \/ EpochOf(BallotOf(p)) # EpochOf(BallotOf(m))
    \/ HasEnded(EpochOf(BallotOf(p)), SlotOf(p))

\* A vote that shows only now was cast before every higher promise of its node, so these must have reported it.
PrecedesPromises(n, p) ==
    \A b \in DOMAIN ballots : b > BallotOf(p) => \A m \in ballots[b].promises : Events[m].n = n => Respects(m, p)

\* A node discards a record of its region if it has learned another value.
HasLost(p) == IsDecided(SlotOf(p)) /\ ValueOf(decided[SlotOf(p) + 1]) # ValueOf(p)

\* The rules that a promise and a restart share, for the votes P that they list.
ListsRealVotes(P) ==
    /\ Rule("I8: a listed vote is for a proposal", Cardinality(P) = Cardinality(event.acc))
    /\ Rule("I8: a slot has one listed vote", Cardinality({ a[1] : a \in event.acc }) = Cardinality(P))
    /\ Rule("I4: no vote is above the promise", \A a \in event.acc : a[2] <= ballot)
    /\ Rule("I4: no vote is cast below an earlier promise",
            \A p \in P \ held : PrecedesPromises(node, p))

\* The rules for every promise and vote of this node in epoch e.
TakesPart(e) ==
    /\ Rule("I20: an amnesiac only learns", ~device[node]["lost"])
    /\ Rule("C1: only voters take part", node \in Voters(e))
    /\ Rule("I4: a promise never decreases", ballot >= device[node]["promised"])
    /\ Rule("I4: a leader steps down before it follows another ballot", me["leads"] \in {0, ballot})

RaisePromise == device' = [device EXCEPT ![node].promised = ballot]

Leads == Rule("I9: the node leads under this ballot", ballot > 0 /\ me["leads"] = ballot)

-----------------------------------------------------------------------------
(* Phase 1 *)

Campaign == [
    epoch       |-> me.epoch,
    incarnation |-> me.incarnation,
    asked       |-> {slot},     \* the first slots of its prepares: a long promise is requested in parts
    promises    |-> {},
    elected     |-> 0,          \* the line of its election, or 0
    next        |-> slot,       \* the slot after its last proposal
    stopped     |-> FALSE ]     \* whether that proposal is a stop-sign

Campaigns ==
    /\ Rule("I9: a ballot belongs to one node and incarnation",
            ballot \in DOMAIN ballots /\ Owner(ballot) = node /\ ballots[ballot].incarnation = me.incarnation)
    /\ Rule("I9: a ballot has one term", ballots[ballot].elected = 0)
    /\ Rule("C1: a ballot belongs to one configuration", EpochOf(ballot) = me.epoch)

Prepare ==
    /\ TakesPart(me.epoch)
    /\ IF ballot \in DOMAIN ballots
       THEN /\ Campaigns
            /\ ballots' = [ballots EXCEPT ![ballot].asked = @ \cup {slot}]
       ELSE /\ Rule("I9: a new ballot is the node's own, and above its promise",
                    Owner(ballot) = node /\ ballot > device[node].promised)
            /\ Rule("I6: phase 1 covers every open slot", AreDecided(0, slot))
            /\ Rule("C1: phase 1 begins within its configuration", slot >= configs[me.epoch + 1].first)
            /\ ballots' = (ballot :> Campaign) @@ ballots
    /\ RaisePromise
    /\ UNCHANGED <<process, votes, proposals, stopSigns, results>>

Promise == \E P \in {listed} :
    /\ TakesPart(me.epoch)
    /\ Rule("I8: a promise replies to a prepare", ballot \in DOMAIN ballots)
    /\ Rule("C1: a ballot belongs to one configuration", EpochOf(ballot) = me.epoch)
    /\ Rule("I8: a promise omits only slots that a snapshot replaces",
            \E s \in ballots[ballot].asked : s = slot \/ (s < slot /\ slot <= device[node].snapshot))
    /\ ListsRealVotes(P)
    /\ Rule("C1: a promise has only votes of its slots and its configuration",
            \A p \in P : SlotOf(p) >= slot /\ EpochOf(BallotOf(p)) = me.epoch)
    /\ Rule("I8: a promise reports every vote", \A p \in held \ P : Respects(line, p))
    /\ Rule("I39: a promise reports every remote vote", \A p \in Elements(remote[node]) \ P : Respects(line, p) \/ HasLost(p))
    /\ RaisePromise
    \* A vote under the promised ballot itself may still be volatile.
    /\ reported' = [reported EXCEPT ![node] = @ \cup { p \in P \ held : BallotOf(p) < ballot }]
    \* A retransmission adds nothing.
    /\ ballots' = IF \E m \in ballots[ballot].promises : Events[m].n = node /\ SlotOf(m) = slot /\ Events[m].acc = event.acc
                  THEN ballots
                  ELSE [ballots EXCEPT ![ballot].promises = @ \cup {line}]
    /\ UNCHANGED <<process, accepted, remote, tally, proposals, stopSigns, results>>

Senders(M) == { Events[m]["n"] : m \in M }

Lead ==
    /\ TakesPart(me.epoch)
    /\ Campaigns
    /\ Rule("I6: a leader has the promises of a quorum", IsQuorum(Senders(ballots[ballot].promises), me.epoch))
    /\ process' = [process EXCEPT ![node].leads = ballot]
    /\ ballots' = [ballots EXCEPT ![ballot].elected = line]
    /\ UNCHANGED <<device, votes, proposals, stopSigns, results>>

\* A candidate steps down too, possibly before its prepare has left.
StepDown ==
    /\ Rule("I9: a node gives up its own ballot", Owner(ballot) = node /\ me.leads \in {0, ballot})
    /\ process' = [process EXCEPT ![node].leads = 0, ![node].reads = {}]
    /\ UNCHANGED <<device, votes, leaders, results>>

-----------------------------------------------------------------------------
(* Phase 2 *)

\* The promises that count for this proposal.  A node may have sent several, of which the leader has used any one.
counted == { m \in ballots[ballot].promises : Events[m]["n"] \in event["q"] /\ SlotOf(m) <= slot }

VotesHere(m)     == { a \in Events[m]["acc"] : a[1] = slot }
NoneHigher(M, b) == Senders({ m \in M : \A a \in VotesHere(m) : a[2] <= b }) = event.q
Overtakes(m, b)  == \E a \in Events[m].acc : a[1] > slot /\ a[2] > b

\* A stop-sign below a vote of a higher ballot was not decided, and must be dropped (StopSign.tla).
MayStop(M, b) == value \in DOMAIN stopSigns => IsQuorum(Senders({ m \in M : ~Overtakes(m, b) }), me.epoch)

IsSafe(M) ==
    \/ NoneHigher(M, 0) /\ MayStop(M, 0)
    \/ \E best \in UNION { VotesHere(m) : m \in M } :
        /\ NoneHigher(M, best[2])
        /\ IF best[3] = value
           THEN MayStop(M, best[2])
           ELSE best[3] \in DOMAIN stopSigns /\ \E m \in ballots[ballot].promises : Overtakes(m, best[2])

Propose ==
    /\ Leads
    /\ Rule("I5: a ballot has one proposal at a slot", slot >= ballots[ballot].next)
    /\ Rule("C1: nothing is proposed above a stop-sign", ~ballots[ballot].stopped)
    /\ Rule("C1: a configuration begins after its stop-sign", value \in DOMAIN stopSigns => stopSigns[value].first = slot + 1)
    /\ Rule("I6: a leader skips only decided slots", AreDecided(ballots[ballot].next, slot))
    /\ \E M \in {counted} :
        /\ Rule("I6: the promises of a quorum cover the slot", IsQuorum(event.q, me.epoch) /\ Senders(M) = event.q)
        /\ Rule("I6: the value is that of the highest reported vote", IsSafe(M))
    /\ Rule("I2: a value keeps its commands", \A p \in ProposalsAt(slot) : ValueOf(p) = value => Events[p].c = event.c)
    /\ IF slot < Len(proposals)
       THEN proposals' = [proposals EXCEPT ![slot + 1] = @ \cup {line}] /\ UNCHANGED decided
       ELSE proposals' = Append(proposals, {line}) /\ decided' = Append(decided, 0)
    /\ ballots' = [ballots EXCEPT ![ballot].next = slot + 1, ![ballot].stopped = (value \in DOMAIN stopSigns)]
    /\ UNCHANGED <<process, device, votes, stopSigns, configs, history, snapshots>>

Count(p, n) == tally' = IF IsDecided(slot) THEN tally ELSE tally \cup {<<p, n>>}

Accept == \E P \in {voted} :
    /\ Rule("I5: a vote is for a proposal", P # {})
    /\ TakesPart(EpochOf(ballot))
    \* The node may have entered the next configuration while its vote was being written.
    /\ Rule("C1: a voter has entered the configuration", EpochOf(ballot) <= me["epoch"])
    /\ RaisePromise
    /\ \E p \in P : accepted' = [accepted EXCEPT ![node] = Append(@, p)] /\ Count(p, node)
    /\ UNCHANGED <<process, remote, reported, leaders, results>>

\* The completion of a one-sided write may reach the leader after the voter has promised a higher ballot.
RemoteVote == \E P \in {voted} :
    /\ Leads
    /\ Rule("I5: a vote is for a proposal", P # {})
    /\ Rule("C1: a remote vote is that of another voter", event.of \in Voters(me.epoch) \ {node})
    /\ Rule("I39: a promise reports every remote vote", \A p \in P : PrecedesPromises(event.of, p) \/ HasLost(p))
    /\ \E p \in P : remote' = [remote EXCEPT ![event.of] = Append(@, p)] /\ Count(p, event.of)
    /\ UNCHANGED <<process, device, accepted, reported, leaders, results>>

-----------------------------------------------------------------------------
(* Decisions and changes of the members *)

named == [epoch |-> event.epoch, first |-> slot, voters |-> event.voters, members |-> event.members]

\* The value that this node proposes next is a stop-sign.
StopSign ==
    /\ Rule("C1: a leader names the next configuration", me.leads > 0 /\ event.epoch = me.epoch + 1)
    /\ Rule("C1: a stop-sign names one configuration", value \in DOMAIN stopSigns => stopSigns[value] = named)
    /\ Rule("C1: a new voter was the learner",
            event.voters # {} /\ event.voters \subseteq (event.members \cap configs[event.epoch].members))
    /\ Rule("C1: there is at most one learner", Cardinality(event.members \ event.voters) <= 1)
    /\ Rule("C1: a removed node does not return",
            \A n \in event.members \ configs[event.epoch].members : \A k \in 1..me.epoch : n \notin configs[k].members)
    /\ stopSigns' = (value :> named) @@ stopSigns
    /\ UNCHANGED <<process, device, votes, ballots, proposals, results>>

\* Only a leader counts votes, so the first decision of a slot is about its own proposal.
FirstDecision == \E P \in {{ p \in ProposalsAt(slot) : BallotOf(p) = me.leads /\ ValueOf(p) = value }} :
    /\ Rule("I2: a value is first decided by the leader that proposed it", P # {})
    /\ Rule("I10: a quorum has voted under one ballot",
            IsQuorum({ n \in Node : \E p \in P : <<p, n>> \in tally }, me.epoch))
    /\ Rule("C1: votes above a stop-sign are void", ~HasEnded(me.epoch, slot))
    /\ \E p \in P : decided' = [decided EXCEPT ![slot + 1] = p]
    /\ tally' = { vote \in tally : SlotOf(vote[1]) # slot }
    /\ IF value \in DOMAIN stopSigns
       THEN /\ Rule("C1: nothing is decided above a stop-sign", \A s \in slot..Len(decided) : ~IsDecided(s))
            /\ configs' = Append(configs, stopSigns[value])
       ELSE UNCHANGED configs

Decide ==
    /\ device' = IF slot < device[node]["prefix"] THEN device ELSE [device EXCEPT ![node].learned = @ \cup {slot}]
    /\ IF IsDecided(slot)
       THEN /\ Rule("I1: all nodes decide the same value", ValueOf(decided[slot + 1]) = value)
            /\ UNCHANGED <<tally, configs, decided>>
       ELSE FirstDecision
    /\ UNCHANGED <<process, accepted, remote, reported, leaders, history, snapshots>>

Configure ==
    /\ Rule("C1: a node enters a decided configuration", named \in Elements(configs))
    /\ Rule("C1: every slot below a configuration is decided", AreDecided(0, slot))
    /\ Rule("C1: an incarnation enters configurations in order", event.epoch > me.epoch)
    /\ Rule("C1: a term ends with its configuration", me.leads = 0)
    /\ process' = [process EXCEPT ![node].epoch = event.epoch]
    /\ UNCHANGED <<device, votes, leaders, results>>

-----------------------------------------------------------------------------
(* The state machine and its snapshots *)

FirstApplication == \E C \in {Elements(event.c)} :
    /\ Rule("I2: an executed command is in the decided batch", C \subseteq Elements(Events[decided[slot + 1]].c))
    /\ Rule("I13: a command takes effect once",
            /\ Cardinality(C) = Len(event.c)
            /\ C = {} \/ \A m \in Elements(history) : C \cap Elements(Events[m]["c"]) = {})
    /\ history' = Append(history, line)

HasResultOf(first) == first["d"] = event["d"] /\ first["c"] = event["c"] /\ first["w"] = event["w"]

Apply ==
    /\ Rule("I11: slots are applied in order", slot = me["applied"])
    /\ IF slot < device[node]["prefix"]
       THEN UNCHANGED device
       ELSE /\ Rule("I10: a node applies what it has learned to be decided", slot \in device[node]["learned"])
            /\ device' = [device EXCEPT ![node] = [@ EXCEPT !.prefix = slot + 1, !.learned = @ \ {slot}]]
    /\ Rule("I3: the applied value is the decided one", ValueOf(decided[slot + 1]) = value)
    /\ process' = [process EXCEPT ![node].applied = slot + 1]
    /\ IF slot < Len(history)
       THEN /\ Rule("I15: all nodes get the same result", HasResultOf(Events[history[slot + 1]]))
            /\ UNCHANGED history
       ELSE FirstApplication
    /\ UNCHANGED <<votes, leaders, configs, decided, snapshots>>

EqualsReplay == Rule("I21: a snapshot equals the replay", slot \in DOMAIN history /\ Events[history[slot]].d = event.d)

\* The device has a snapshot of this slot.  If a crash prevented the report, it first shows in a restart.
HasSnapshot ==
    /\ Rule("I22: a durable snapshot never gets older", slot >= device[node].snapshot)
    /\ Rule("I21: a snapshot is taken or fetched", slot <= device[node].prefix \/ slot \in snapshots)
    /\ snapshots' = snapshots \cup {slot}

Snapshot ==
    /\ EqualsReplay
    /\ HasSnapshot
    /\ device' = [device EXCEPT ![node].snapshot = slot]
    /\ UNCHANGED <<process, votes, leaders, configs, decided, history>>

Install ==
    /\ EqualsReplay
    /\ Rule("I22: an installed snapshot is the durable one", slot = device[node].snapshot)
    /\ Rule("I11: a snapshot never moves a node back", slot >= me.applied)
    /\ process' = [process EXCEPT ![node].applied = slot]
    /\ UNCHANGED <<device, votes, leaders, results>>

\* The votes remain binding: a node whose snapshot is damaged may recover them, and then promises from a lower slot.
Trim ==
    /\ Rule("I22: the log is trimmed only behind a durable snapshot", slot <= device[node].snapshot)
    /\ UNCHANGED state

-----------------------------------------------------------------------------
(* Reads *)

\* Ballots are ordered only within a configuration.
Succeeds(b) == ballots[b].elected > 0 /\ (EpochOf(b) > me.epoch \/ (EpochOf(b) = me.epoch /\ b > ballot))

\* A slow or paused turn is exported when its outputs leave, long after it has read the clock.  It has certainly begun
\* after line k only if this node has a line of an earlier time in between.
BeganAfter(k) == \E m \in k..line : Events[m]["n"] = node /\ Events[m]["t"] # event.t

\* A leader that was succeeded may still take a read, so most rules wait until it is served.  Round 0 means a lease.
\* Its index may lie above the proposals so far, while the inherited slots fill the window and the barrier has to wait.
Ask ==
    /\ Leads
    /\ Rule("I16: a read waits for all that its leader has applied", me.applied <= slot)
    /\ Rule("I36: no successor is elected during a lease",
            event.r = 0 => \A b \in DOMAIN ballots : Succeeds(b) => ~BeganAfter(ballots[b].elected))
    /\ process' = [process EXCEPT ![node].reads = @ \cup {[
            ask       |-> line,
            index     |-> slot,
            current   |-> slot >= Len(history) \/ (event.r = 0 /\ ~BeganAfter(history[slot + 1])),
            followers |-> { n \in Node : device[n]["promised"] <= ballot /\ ~device[n]["lost"] } ]}]
    /\ UNCHANGED <<device, votes, leaders, results>>

\* Reads have no names, and the index of one that needs a newer timestamp rises after it has arrived.  Of those in this
\* round, one with the nearest index is served.
Read == \E R \in {{ r \in me.reads : r["index"] <= slot /\ Events[r["ask"]]["r"] = event["r"] }} :
    /\ Leads
    /\ Rule("I16: a read is served once, after it has arrived", R # {})
    /\ Rule("I16: a read is served when its index is applied", slot <= me.applied)
    /\ \E read \in {CHOOSE r \in R : \A other \in R : r["index"] >= other["index"]} :
        /\ Rule("I16: a read waits for a slot of its leader", \E p \in ProposalsAt(read.index - 1) : BallotOf(p) = ballot)
        /\ Rule("I16: a quorum confirms the leader after the read has arrived",
                event.r > 0 => IsQuorum(event.q, me.epoch) /\ event.q \subseteq read.followers)
        /\ Rule("I16: a read sees all that was applied when it arrived", read.current)
        /\ process' = [process EXCEPT ![node].reads = @ \ {read}]
    /\ UNCHANGED <<device, votes, leaders, results>>

-----------------------------------------------------------------------------
(* Crashes and recovery *)

Start ==
    /\ process' = [process EXCEPT ![node] = Started(event.i)]
    /\ UNCHANGED <<device, votes, leaders, results>>

Stop ==
    /\ process' = [process EXCEPT ![node].phase = IF kind = "halt" THEN "halted" ELSE "down"]
    /\ UNCHANGED <<device, votes, leaders, results>>

\* The export does not show whether the device was replaced once more, so it may always have lost its snapshot.
Amnesiac ==
    /\ process' = [process EXCEPT ![node].phase = "amnesiac"]
    /\ device' = [device EXCEPT ![node].lost = TRUE, ![node].promised = 0, ![node].snapshot = 0]
    /\ UNCHANGED <<votes, leaders, results>>

\* Remote votes may be missing here, because the region is read later.
Restart == \E P \in {listed} :
    /\ Rule("I20: an amnesiac remains one, without votes", device[node].lost => me.phase = "amnesiac" /\ P = {})
    /\ Rule("I7: a promise survives a crash", ballot >= device[node].promised)
    /\ ListsRealVotes(P)
    /\ Rule("I7: a vote survives a crash",
            device[node].lost \/ \A p \in held \ P : Covers(line, p))
    /\ HasSnapshot
    /\ process' = [process EXCEPT ![node].phase = "up", ![node].applied = IF slot = 0 THEN 0 ELSE -1]
    /\ device' = [device EXCEPT ![node].promised = ballot, ![node].snapshot = slot]
    /\ reported' = [reported EXCEPT ![node] = @ \cup (P \ held)]
    /\ UNCHANGED <<accepted, remote, tally, leaders, configs, decided, history>>

FitsIncarnation ==
    IF kind = "start" THEN me.phase = "down" /\ event.i > me.incarnation
    ELSE /\ event["i"] = me["incarnation"]
         /\ CASE me["phase"] = "up"      -> kind # "restart" /\ kind # "amnesiac"
              [] me.phase = "recovering" -> kind \in {"amnesiac", "restart", "halt", "crash"}
              [] me.phase = "amnesiac"   -> kind \in {"restart", "crash"}
              [] me.phase = "halted"     -> kind = "crash"
              [] me.phase = "down"       -> FALSE

-----------------------------------------------------------------------------

Step == \E e \in {kind} :
    CASE e = "refused"     -> UNCHANGED state
      [] e = "apply"       -> Apply
      [] e = "decide"      -> Decide
      [] e = "accept"      -> Accept
      [] e = "remote-vote" -> RemoteVote
      [] e = "propose"     -> Propose
      [] e = "ask"         -> Ask
      [] e = "read"        -> Read
      [] e = "prepare"     -> Prepare
      [] e = "promise"     -> Promise
      [] e = "leader"      -> Lead
      [] e = "step-down"   -> StepDown
      [] e = "stop-sign"   -> StopSign
      [] e = "configure"   -> Configure
      [] e = "snapshot"    -> Snapshot
      [] e = "install"     -> Install
      [] e = "trim"        -> Trim
      [] e = "start"       -> Start
      [] e = "amnesiac"    -> Amnesiac
      [] e = "restart"     -> Restart
      [] e = "halt"        -> Stop
      [] e = "crash"       -> Stop
      [] OTHER             -> Rule("the kind of event is known", FALSE) /\ UNCHANGED state

Next ==
    \/ /\ kind # "end"
       /\ Rule("a node acts between its recovery and its crash", FitsIncarnation)
       /\ line' = line + 1 /\ event' = Events[line + 1]
       /\ Step
    \/ /\ kind = "end"
       /\ UNCHANGED <<line, event, state>>

\* The walk has no choices, so the line identifies the state.
Position == line
=============================================================================
