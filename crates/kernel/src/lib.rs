//! The simulated kernel of a node, and the platform that runs its threads. It is a part of `seedfast-linux`.
//!
//! This crate is internal to Seedfast, and may change in any release (`docs/simulating/interface.md`).
//!
//! An item is `pub` only if `seedfast-linux` needs it, so that the compiler still finds unused code.
//!
//! # Differences from Linux
//!
//! `docs/simulating/calls.md` lists those of each system call. These are the others:
//!
//! - A buffer that runs into a bad page is `EFAULT` as a whole, where Linux may transfer its first part. Received data
//!   can be lost then.
//! - A timer of `CLOCK_THREAD_CPUTIME_ID` sends no signal while its process has other threads, because they share that
//!   clock.
//! - Independent operations of an `io_uring` may complete in another order. A failed sync, unlink, `statx` or
//!   `shutdown` does not cancel the operations that are linked to it, as in older kernels; Linux 7.3 cancels them.
//! - The buffers of Unix sockets have only roughly Linux's capacity, and cycles of passed descriptors are not
//!   collected.
//! - Syncs and allocations of files in memory (`memfd_create`, `/dev/shm`) can meet the faults of the disk.
//! - System calls that servers only try out return an error instead of ending the run. `chroot`, namespaces, access to
//!   other processes, `adjtimex` and raw sockets get `EPERM`. fanotify, quotas, keyrings, `sched_setattr` and
//!   `futex_waitv` get `ENOSYS`.
//!
//! ## The network
//!
//! Each node has `lo`, and an `eth0` with an MTU of 1,500. Addresses count from `10.0.0.1/24` in the order of the
//! hosts, servers first, and survive restarts. You cannot choose them, and there are no other subnets, NAT or
//! firewalls; other destinations fail with `ENETUNREACH`. IPv4 multicast and broadcast work.
//!
//! Names are in `/etc/hosts`, and in a DNS server at `127.0.0.11` with the search domain `cluster.internal`. It has
//! only `A` and `PTR` records. To test DNS failures, run your own DNS server as a program, and give the others an
//! `/etc/resolv.conf` with its address. It can forward to `127.0.0.11`.
//!
//! Unless `strict_loopback` is set, a loopback port also leads to the one host that uses it. Each pair of regions needs
//! a latency, of up to 2 s. A host in no region is close to all others, and faults take no account of regions.
//!
//! - Retransmissions are at most 16 s apart, and SYNs 4 s, so that a correct program recovers soon after the heal.
//! - TCP has no congestion control, Nagle's algorithm or urgent data. Its buffers hold 256 KiB unless you set them.
//! - A connection in `TIME_WAIT` does not use up a port for `connect`.
//! - Datagrams stay in order unless there are network faults.
//! - IPv6 exists only within a host, and MPTCP has one path.
//! - `ss`, `netstat` and `lsof` list a node's sockets, but most statistics and timers are missing or constant.
//!   `ss --kill` closes nothing.
//! - Netlink reports only the main table of IPv4 routes, which has no default route.
//! - `MSG_ZEROCOPY` copies, `MSG_FASTOPEN` never has a cookie, and a TCP timestamp is that of the last segment.
//! - A socket filter can only accept all packets, drop all datagrams, or spread them by processor or hash.
//! - No port or option needs privileges. Only a few services, such as `http`, have names.
//!
//! ## Threads
//!
//! `docs/simulating/programs.md` lists where each language is preempted.
//!
//! A preempted thread is held for up to 4 ms. Holds become far shorter after the heal, so that correct programs meet
//! their timeouts. They are also shorter while they add up to more than about a tenth of the program's time.
//! `without = ["preemption"]` turns them off. Frequent atomic instructions are exempt from preemption for a while,
//! because each breakpoint costs a signal. Atomic loads and release stores count as plain.
//!
//! With `preempt_by_steps = true`, a program's threads are instead held for 8 ms after a drawn number of instructions.
//! That also reaches plain loads and stores, but seldom hits a short race outside a loop, and adds about a second to
//! each seed.
//!
//! A program's only thread cannot be held, so a calibration loop that enlarges its work until it takes over a
//! millisecond is a `spin`. A loop that polls a variable and counts its rounds may wait about 15 simulated seconds for
//! another thread, and a run may have up to eight such loops. Finding each loop takes `spin_limit` of real time, so
//! lower that limit for such a program.
//!
//! A stack has the requested size, or 8 MiB, plus 32 KiB for the simulator. A process can have 30,000 threads; one more
//! ends the run as `unsupported`. Priorities can be set as with `CAP_SYS_NICE`, without effect. `pthread_cancel` is
//! refused, and `pthread_exit` does not unwind.
//!
//! `cpuid` reports two cores of x86-64-v3 with AES and ADX, as far as your machine has them, and no SHA or AVX-512.
//! `rdrand` and `rdseed` draw from the seed. `rdtsc` reads the monotonic clock at 1 GHz, and takes 20 to 275 ns.
//!
//! In an executable, a thread may wait for a mutex that it holds itself, because another thread might unlock it. That
//! is a deadlock only if every other thread also waits for a mutex or a join.
//!
//! ## Processes and terminals
//!
//! In a container image, a node's first process is process 1. Otherwise it leads its own session, as under systemd. Its
//! id is then 1000, and an executable gets the next free multiple after each restart. `SIGSTOP` is refused for the
//! first process, so use the fault `pause` to stop a whole node.
//!
//! In `/proc`, each process and thread has these entries, and no others: `stat`, `status`, `statm`, `cmdline`,
//! `environ`, `comm`, `cwd`, `exe`, `root`, `fd`, `fdinfo`, `limits`, `maps`, `mounts`, `mountinfo`, `cgroup`, `net`,
//! `children`, `oom_score` and `oom_score_adj`.
//!
//! Resident memory is always 16 MiB, and the load, page faults and context switches are zero. All children count as the
//! main thread's.
//!
//! A program's output is a pipe, but tools such as `script` or `expect` can create a terminal. Terminals have the
//! line discipline, a window size, job control and hang-ups. Bytes pass without delay, and each direction buffers 20
//! KiB.
//!
//! These end a run as `unsupported`: the modes `IUCLC`, `OLCUC`, `ECHOPRT` and `EXTPROC`, `O_ASYNC`, `tcflow` or
//! `TIOCEXCL` on a master, and the requests that the table of calls refuses, such as packet mode.

mod file_system;
#[cfg(has_model)]
#[allow(missing_docs, rustdoc::private_intra_doc_links, reason = "it is no interface")]
pub mod kernel;
mod lifecycle;
#[cfg(has_model)]
#[allow(missing_docs, rustdoc::private_intra_doc_links, reason = "it is no interface")]
pub mod platform;

pub use file_system::FileSystem;
pub use lifecycle::{HealthCheck, RestartPolicy};
