//! The differential suite: runs each case on the real kernel and in the model, as a function and as an executable, and
//! compares what it prints.
//!
//! `cargo test -p seedfast-host --test linux -- tcp::` selects cases by a part of their name. A native run has a process
//! and a directory of its own, and uses only loopback addresses. The cases `faults::` run in the model alone.
#![allow(unsafe_code, unsafe_op_in_unsafe_fn, unreachable_pub, reason = "cases call libc as C would")]

/// Lists the cases of a module.
macro_rules! cases {
    ($($name:ident),* $(,)?) => {
        pub const CASES: &[crate::sys_runner::Case] = &[$((module_path!(), stringify!($name), $name)),*];
    };
}

mod sys_aio;
mod sys_attributes;
mod sys_children;
mod sys_contents;
mod sys_descriptors;
mod sys_epoll;
mod sys_faults;
mod sys_files;
mod sys_flags;
mod sys_futexes;
mod sys_jobs;
mod sys_memory;
mod sys_metadata;
mod sys_netlink;
mod sys_paths;
mod sys_pipes;
mod sys_pointers;
mod sys_process;
mod sys_rings;
mod sys_runner;
mod sys_signals;
mod sys_socket_extras;
mod sys_spawns;
mod sys_support;
mod sys_tasks;
mod sys_tcp;
mod sys_tcp_options;
mod sys_terminals;
mod sys_threads;
mod sys_time;
mod sys_udp;
mod sys_unix;
mod sys_waits;
mod sys_watches;

fn main() -> std::process::ExitCode {
    sys_runner::run(&[
        // Descriptors.
        sys_descriptors::CASES,
        sys_pipes::CASES,
        sys_epoll::CASES,
        sys_rings::CASES,
        sys_aio::CASES,
        sys_unix::CASES,
        // The network.
        sys_tcp::CASES,
        sys_tcp_options::CASES,
        sys_udp::CASES,
        sys_socket_extras::CASES,
        sys_netlink::CASES,
        // Files and memory.
        sys_attributes::CASES,
        sys_contents::CASES,
        sys_files::CASES,
        sys_memory::CASES,
        sys_pointers::CASES,
        sys_metadata::CASES,
        sys_paths::CASES,
        sys_watches::CASES,
        // The process.
        sys_children::CASES,
        sys_flags::CASES,
        sys_process::CASES,
        sys_signals::CASES,
        sys_jobs::CASES,
        sys_spawns::CASES,
        sys_terminals::CASES,
        sys_tasks::CASES,
        sys_time::CASES,
        // Threads.
        sys_futexes::CASES,
        sys_threads::CASES,
        sys_waits::CASES,
    ])
}
