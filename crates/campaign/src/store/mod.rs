//! What is saved and read again: bundles, the inputs of their runs, and the files that describe scenarios.
//!
//! # The fields of a bundle
//!
//! A bundle is named after its scenario and seed. If another failure needs the name of a bundle, the former bundle
//! moves to the subfolder `replaced`. It loses the files that have become private since.
//!
//! The units are those of `docs/simulating/faults.md`, and a time is at most a year. Fields in *italics* may be left
//! out.
//!
//! | field | meaning |
//! |---|---|
//! | `format`, *`release`*, `scenario` | the version of the format; the release of Seedfast that wrote the file; and the scenario's name |
//! | `seed` | determines all draws that the plan leaves open, such as each message's latency |
//! | `plan_hash` | a hash of scenario, seed and the text that Seedfast writes for the plan. After an edit, `replay` warns that the recorded verdict does not apply |
//! | *`[verdict]`* | the `invariant` that broke, `what` was seen, the time `at`, the `trace_hash` and the number of `events`; the kind follows from `[verdict.failure]` |
//! | *`[rate]`* | how many seeds `failed` in this way, of the `seeds` that the campaign ran; `fixed` needs it |
//! | `[build]` | `program`, `commit`, `dirty`, `compiler`, `contracts`, and hashes of the `sources`, the `lock` file and a user's `executable` |
//! | *`[inputs]`* | with executables: the hashes (`xxh128sum`) of their `code`; of a cluster file also its `directory`, the hashes of its `sources`, their `texts`, and the digests of its `images`; of a shrunk case, the seed that it is `shrunk_from` |
//! | *`[inputs.machine]`* | with programs: the `processor`, short hashes of the `contents` and `listings` that the run read, and the `entries` that it looked up, each with its type, its length and, for a `.py` file, its time |
//! | *`[plan.parameters]`*, *`[plan.settings]`*, `[plan.schedule]`, *`[events]`* | see below |
//!
//! # Parameters and settings
//!
//! Both are whole numbers. Your scenario defines the parameters, one for each `setting` or `number`.
//! `scenarios/src/clients/workload.rs` documents those of Paxos and `Replicated`.
//!
//! The settings are Seedfast's own, such as `instances.NAME` or `restart-millis`. `sim/src/plan/numbers.rs` documents
//! them all. Before format 7, both are in `[plan.workload]`.
//!
//! # The schedule
//!
//! | field | meaning |
//! |---|---|
//! | `nodes`, `clients`, `end` | their numbers, together at most 64; the latest end of the run |
//! | `network` | the behaviour of each link |
//! | `disk` | the times `write_min`, `write_max`, `sync_min` and `sync_max`; the probabilities *`stall`* (up to *`stall_max`* longer), *`sync_failure`, `write_error`, `no_space`, `read_error`, `lost_write`* and *`misdirected`*; *`caches`* and *`atlas`* |
//! | `turns` | *`burst`*, the probability that a burst stays open, for up to *`burst_max`* and 64 inputs |
//! | *`rdma`* | the *`timeout`* of a write; the probabilities of its *`failure`* and of an *`unflushed`* region; *`flush_max`*; the *`receives`* of a connection |
//! | *`clock`* | an array, by node, of *`monotonic_offset`, `wall_offset`* and *`drift`* |
//! | *`frame_limit`* | the longest frame in bytes, 16 MiB by default |
//! | *`restart_halted_after`* | when a process that has halted is restarted; otherwise it stays down until the heal |
//! | *`halt_on_panic`* | a panic halts the process instead of failing the run |
//!
//! # The faults
//!
//! The array `fault` is in the order of time. `docs/simulating/faults.md` gives each `kind` with its fields. Further
//! types of faults are deviations, the faults of programs (`sim/src/plan/program.rs`), and those of rules, such as
//! `split` or `stall` (`sim/src/strike/mod.rs`). The latter have a `node`, and optionally a `rule`, `role` and `moment`
//! that choose another node and a later time.
//!
//! A rule of triggers lists in `limits` the faults that it may inject, each with its longest duration:
//!
//! ```toml
//! { at = "1s", kind = "triggers", node = 0, lasts = "2s", actions = ["isolate"], armed = 900000, interval = 300, times = { outage = 500 }, limits = [
//!     { kind = "isolate", target = { node = 1 }, clients_too = false, lasts = "1s" },
//! ] },
//! ```
//!
//! An edit that leaves it nothing to inject is refused. Formats before 7 list the limits among the faults, at the
//! instant at which the rule ends, so move both together there.
//!
//! # The events
//!
//! The plan alone determines the run. A bundle also keeps up to about 110 KB of events, so that a later build can name
//! the first one that differs. `replay` locates a difference exactly among the first events (`head`), and a later one
//! to within `step` events (`marks`). A bundle of a cluster file, or of a cluster with secrets, has no `head`, because
//! messages and writes can hold anything that a program has read.
//!
//! After a difference, `replay` exits with 3 if the build, the files and the processor are the same, or with `--check`.
//! It also does so if another release wrote the bundle, and the failure has vanished.

pub mod bundle;
pub(crate) mod inputs;
pub(crate) mod legacy_plan;
mod local_copies;
pub(crate) mod numbered_plan;
pub(crate) mod old_subjects;
pub(crate) mod origin;
pub(crate) mod other_failures;
pub(crate) mod rate;
pub mod recorded;
pub(crate) mod regression;
pub(crate) mod regression_directories;
mod replaced;
pub mod scenario_files;
pub(crate) mod scenarios;
pub(crate) mod target;
pub(crate) mod written_plan;
pub(crate) mod written_times;
