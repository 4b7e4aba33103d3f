//! Runs unmodified Rust programs as the nodes of a simulated cluster, under seeded faults.
//!
//! Each node runs a whole `main`, with its own threads, statics, heap, files, sockets and clocks. tokio, hyper, the
//! standard library and C code run as they are, on a model of Linux. A seed determines the faults, the order of threads
//! and all randomness, so a failure is replayed byte for byte.
//!
//! Simulations need Linux 5.11 or newer on x86-64, with glibc. On other platforms they compile, and print `SKIPPED`.
//! The crate defines functions of libc, so it belongs among the development dependencies:
//!
//! ```toml
//! [dev-dependencies]
//! seedfast-host = { path = "../seedfast/host", default-features = false }
//! ```
//!
//! # A first test
//!
//! This server issues numbered tickets. Its counter is in memory, so the numbers are unique only until it restarts.
//!
//! ```test_harness
//! use seedfast_host::prelude::*;
//! use std::io::{self, Read, Write};
//! use std::net::{TcpListener, TcpStream};
//!
//! fn server() -> io::Result<()> {
//!     let listener = TcpListener::bind("0.0.0.0:7000")?;
//!     for (ticket, stream) in (0u64..).zip(listener.incoming()) {
//!         // A failed connection only skips a number.
//!         let _ = stream.and_then(|mut stream| stream.write_all(&ticket.to_le_bytes()));
//!     }
//!     Ok(())
//! }
//!
//! fn take_ticket() -> io::Result<u64> {
//!     let (mut stream, mut ticket) = (TcpStream::connect("server:7000")?, [0; 8]);
//!     stream.set_read_timeout(Some(Duration::from_secs(1)))?;
//!     stream.read_exact(&mut ticket)?;
//!     Ok(u64::from_le_bytes(ticket))
//! }
//!
//! fn client() {
//!     for _ in 0..20 {
//!         match take_ticket() {
//!             Ok(ticket) => println!("got ticket {ticket}"),
//!             Err(error) => println!("no ticket: {error}"),
//!         }
//!         std::thread::sleep(Duration::from_millis(500));
//!     }
//! }
//!
//! fn tickets() -> Cluster {
//!     Cluster::new()
//!         .programs("server", 1, server)
//!         .clients("client", 2, client)
//!         .unique("tickets are unique", |line| line.after("got ticket "))
//! }
//!
//! #[seedfast::test(seeds = 10)]
//! fn tickets_are_unique_on_a_faulty_network() -> impl Scenario {
//!     tickets().faults([FaultFamily::Messages, FaultFamily::Partitions])
//! }
//!
//! #[seedfast::test(seeds = 100)]
//! #[should_panic(expected = "tickets are unique")]
//! fn a_restart_repeats_a_ticket() -> impl Scenario {
//!     tickets()
//! }
//! ```
//!
//! [`Cluster`] describes the run. The instances of a program are the hosts `server-0`, `server-1` and so on, and the
//! name `server` resolves to all of them. Crashes and power losses strike only the servers, and the run ends when all
//! clients have returned. Time is simulated, so the ten seconds for which a client sleeps take no real time.
//!
//! Each seed enables about half of the [families of faults](prelude::FaultFamily).
//!
//! # Judges
//!
//! Every line that a program prints reaches the judges, which are the methods of [`Judged`](prelude::Judged).
//!
//! | to require that | use |
//! |---|---|
//! | no line matches | `never` |
//! | no two lines have the same key | `unique` |
//! | lines with the same key are equal | `agree` |
//! | a condition holds after every line, or when the run ends | `always`, `at_end` |
//! | a condition holds soon after the faults have ended | `eventually(..).within(..)` |
//! | the operations of clients are linearizable | [`record`], in the client |
//! | any other rule holds | [`Cluster::observer`] |
//!
//! A panic, a crash loop, a client that does not finish and a system call that the model lacks fail every test.
//!
//! # A failure
//!
//! A failing test panics with a report: the judge that was violated, the faults that matter, what the programs did,
//! and a command like this one.
//!
//! ```text
//! SEEDFAST_SEED=1 cargo test -p tickets -- --exact a_restart_repeats_a_ticket
//! ```
//!
//! It runs that seed alone, and writes all events and a space-time diagram under `target/seedfast/`. A seed means the
//! same run for the same executable. `SEEDFAST_SEEDS=20000` runs more seeds, as a nightly job would.
//!
//! # Features
//!
//! | feature | `prelude::seedfast` has |
//! |---|---|
//! | none | the attribute `test`, `check` and the replay of bundles; this is the shortest build |
//! | `cli` | also the command line, as a program: `seedfast::cli::main_with([tickets()])` in a `main` |
//! | `full` (default) | also `Replicated` and `story`, and with them the replicated core |
//!
//! # Limits
//!
//! Memory is sequentially consistent, so an atomic ordering that is too weak passes.
//! `docs/simulating/programs.md` lists every source of nondeterminism and all that is not simulated.
//! `examples/services` tests five services that are built on public libraries.

#[doc(inline)]
pub use seedfast_linux::{
    Cluster, FileSystem, HealthCheck, RestartPolicy, StartCondition, SuiteRunner, instance, record,
};

/// Everything that a test needs, so that this crate is its only dependency.
pub mod prelude {
    pub use crate::{Cluster, FileSystem, HealthCheck, RestartPolicy, StartCondition, SuiteRunner, record};
    #[cfg(feature = "full")]
    pub use seedfast;
    pub use seedfast_boundary::ObservationKind;
    #[cfg(not(feature = "full"))]
    pub use seedfast_campaign as seedfast;
    pub use seedfast_harness::checkers::{CheckSettings, ConsistencyModel, Datum};
    pub use seedfast_harness::judges::{Judged, KeyScope, LineRule, LineSelector, LogLine, RunLog};
    pub use seedfast_harness::rules::{FaultRole, FaultRule, FaultShape};
    pub use seedfast_harness::sampler::generic::FaultFamily;
    pub use seedfast_harness::workloads::{ReadyWorkload, WorkloadKind};
    pub use seedfast_sim::{Scenario, Seen, Violation};
    pub use std::time::Duration;
}
