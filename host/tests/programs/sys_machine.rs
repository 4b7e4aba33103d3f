//! Functions that meet the real machine: its glibc and its memory.
#![expect(unsafe_code, reason = "these programs call functions of C")]

use super::reports::{assert_lines, unshrunk};
use super::{calm, run};
use seedfast_host::prelude::*;
use seedfast_sim::{NoTrace, RunRequest};
use std::hint::black_box;

fn refusal(cluster: &Cluster) -> String {
    let result = cluster.executor().unwrap().execute(RunRequest::whole(0, &cluster.plan(0)), &mut NoTrace);
    result.map(|output| output.outcome.broken).expect_err("the run has no verdict")
}

#[test]
fn the_random_bytes_that_glibc_requests_come_from_the_seed() {
    fn print_name() {
        let mut name = *b"/data/......\0";
        name[6..12].fill(b'X');
        // SAFETY: the name is terminated.
        assert!(unsafe { libc::mkstemp(name.as_mut_ptr().cast()) } >= 0);
        println!("{}", name.escape_ascii());
    }
    // These are more threads than the first page of glibc's states can serve.
    let main = || std::thread::scope(|scope| (0..40).for_each(|_| _ = scope.spawn(print_name)));
    let cluster = calm().clients("a", 2, main).client_executables("b", 1, "true");
    let [first, other, again] = [1, 2, 1].map(|seed| run(&cluster, seed).printed().concat());
    assert!(first == again && first != other);
}

#[test]
fn output_is_bounded_by_bytes_and_by_lines() {
    let cluster = |limit| calm().max_output(limit).clients("a", 2, || print!("{}\n\n", "x".repeat(99)));
    assert_eq!(run(&cluster(164), 0).broken, None);
    assert!(run(&cluster(163), 0).failure().starts_with("output limit: a-"));
}

#[test]
fn memory_is_judged_in_a_thread_that_never_waits_unless_it_is_one_temporary_buffer() {
    let allocate = || black_box(Vec::<u8>::with_capacity(300 << 20));
    let cluster = || calm().max_memory(1 << 20);
    assert_eq!(run(&cluster().clients("a", 1, move || drop(allocate())), 0).broken, None);
    let endless = cluster().clients("a", 1, move || (0..u64::MAX).for_each(|_| _ = allocate().leak()));
    assert_lines(&unshrunk(endless), &[&["a-0", "`max_memory`"], &["originate", "sys_machine.rs"]]);
}

#[test]
fn resident_memory_is_attributed_to_its_node() {
    let greedy = || {
        black_box(vec![1u8; 20 << 20].leak());
        super::sys_bypass::spin();
    };
    let cluster = calm()
        .max_resident_memory(10 << 20)
        .programs("idle", 2, std::thread::park)
        .clients("greedy", 1, greedy);
    assert!(refusal(&cluster).contains("greedy-0 uses more than 10 MiB"));
}

#[test]
fn the_end_of_a_job_is_no_verdict() {
    for (signal, cause) in
        [(libc::SIGABRT, "Seedfast itself or a judge has crashed"), (libc::SIGUSR1, "sent that signal")]
    {
        // SAFETY: the call takes no memory.
        let ends_the_job = move |_: &LogLine| unsafe { libc::kill(libc::getpid(), signal) != 0 };
        let why = refusal(&calm().clients("a", 1, || println!("line")).never("never", ends_the_job));
        assert!(why.contains(cause) && why.contains("a-0"), "{why}");
    }
}
