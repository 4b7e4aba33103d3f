//! How a run of replicas is judged, and how its faults and probes are counted.
//!
//! # The audit
//!
//! An *oracle* compares what all nodes report. The *audit* (`scenarios/src/judging/audit/mod.rs`) checks the frames and
//! writes of each turn of one replica, so it finds a bug before that has a consequence. Its *duties* are expensive
//! rules, which `everything` checks in a tenth of its runs. A plan's `audited` is 0 without the audit, 1 with it, and 2
//! with the duties. A violation names its rule, as in `[rule durable-vote]`, and shrinking keeps that rule.
//!
//! # What a judge may assume
//!
//! A judge that repeats a formula of the core detects changes, not errors. So judges are exact only about safety,
//! compatibility and the limits in `Config`. A heuristic, such as a back-off, gets a bound that is about four times
//! away.
//!
//! # Features in campaigns
//!
//! The scenario `everything` combines all features with all families of faults. Retries can hide a broken feature, so
//! the scenario `replica` also requires each to take effect. In every tenth seed, each replica also runs without
//! observations, and must have the same effects (`unobserved`).
//!
//! A simulated old build (`scenarios/src/replicas/old_build.rs`) is the current code without the features of later
//! releases, so it does not have the defects of the real one. `cargo xtask upgrades` runs the real releases.
//!
//! # What excuses a replica
//!
//! Liveness (I19) asks of every member that it applies a fresh command in time after faults have ended. The bound
//! starts again when an impairment begins or ends, when the members change, and when a quorum returns. These are the
//! exceptions:
//!
//! | what is excused | only while, or if |
//! |---|---|
//! | a replica does not keep up | it is impaired, unless it is a voter that has lost only single links, in a run without spare nodes whose other impairments name other nodes (I30); or a fault destroyed data that was durable on its device, and it, or another group in its process, refuses that device with an error message |
//! | a replica does not vote (I33) | it is impaired or refuses its device; or it is an amnesiac, which still has to learn; or the leader is impaired; or the writes end within half the bound after the first decision that it missed. After a pause of the writes it has half the bound again |
//! | the group makes no progress | the voters that are not impaired, do not refuse and are no amnesiacs form no quorum: in the last configuration, or in an earlier one that none of its intact voters has left |
//! | no applied slot explains a response (I24) | the command was decided in a slot that no replica has applied, as after the loss of the quorum |
//! | a process stops after faults have ended | it refuses such a device; or it began before, and its device has failed or its journal is full; or it is impaired and its journal is full |
//! | a learner is not promoted (C2) | it need not keep up, is an amnesiac, or the leader is impaired |
//! | more than 90 % of the responses are `Overloaded` (I31) | they say `over quota`, which I48 judges, or `near quota` for a machine that reports no size, if it has been found full at up to twice its present size, or the request would take its state beyond half of the smallest area; or the requests in flight can exceed the window, in slots or in bytes, the log or a link that stays narrow; or a write can take a tenth of `election_max` |
//! | a removal, a new session or a query in the log is refused for the quota (I48) | the machine reports no size, and the refusal is `near quota`; or it cannot be copied either, and the removal has more than 64 bytes |
//! | the response `Unsupported` (I38) | the leader is certain that the version of the group, or that of a user's machine, lacks the command |
//! | the store refuses an operation | the run can reach a limit that applies to it |
//!
//! A damaged snapshot is no excuse: the replica continues to vote and fetches another one. But without an intact
//! majority, it does not count towards the quorum while its votes begin above the state of every voter that is not
//! impaired, because no candidate can use its promise (I8). Nor does it count while only amnesiacs have a state, and no
//! voter can use theirs in place of its snapshot.

pub(crate) mod audit;
pub mod deadlines;
pub mod efficacy;
pub mod linearizable;
pub mod oracles;
pub mod probes;
