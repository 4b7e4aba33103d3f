//! Tests of the simulated world: each fault has the documented effect, and a run depends only on its seed.

mod client_streams;
mod clock_faults;
mod common;
mod determinism;
mod deviations;
mod disk_faults;
mod golden;
mod hooks;
mod impairments;
mod media_faults;
mod media_mix;
mod network_faults;
mod nvm;
mod process_faults;
mod rdma;
mod wal;
