//! Races between the threads of executables, and the places in their source.

use crate::cluster_file::in_directory;
use crate::fakes::Scratch;
use std::process::Command;

const CLUSTER: &str = "faults = ['preemption']\nspin_limit = '300ms'\njudges.right.never = 'WRONG'\n[client.c]\ncommand = './a.out'\n";
const RUN: &str = "run c.toml --jobs 1 --rerun 100 --no-shrink --seeds";
/// Two threads or processes run `work`, which is on line 1 of `work.c`.
const SOURCE: &str = r#"
#include <pthread.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>
pthread_mutex_t locks[2];
volatile int *count, flag;
#define LOCKED(n, body) { pthread_mutex_lock(locks + (n)); body; pthread_mutex_unlock(locks + (n)); }
void *work(void *second) {
#include "work.c"
    return 0;
}
int main() {
    count = mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
#ifdef FORKS
    if (!fork()) _exit(work("") != 0);
    work(0), wait(0);
#else
    pthread_t other;
    pthread_create(&other, 0, work, ""), work(0), pthread_join(other, 0);
#endif
    puts(*count == 2 ? "right" : "WRONG");
}
"#;
pub(crate) const LOST_UPDATE: &str = "int n; LOCKED(0, n = *count) LOCKED(0, *count = n + 1)";

pub(crate) fn compile(scratch: &Scratch, flags: &str, work: &str) {
    scratch.put("c.toml", CLUSTER);
    scratch.put("main.c", SOURCE);
    scratch.put("work.c", work);
    let mut compiler = Command::new("cc");
    compiler.args(["-O1", "-pthread", "main.c"]).args(flags.split(' ')).current_dir(scratch.path());
    assert!(compiler.status().unwrap().success());
}

/// Finds a failure, shrinks it to `small.repro`, and checks that the result has a text.
pub(crate) fn shrink(scratch: &Scratch, expected: &str) {
    let found = in_directory(scratch, &format!("{RUN} 0..200 --json")).exits(1).json();
    let line =
        format!("shrink {} --jobs 1 --out small.repro", found["failed"][0]["bundle"].as_str().unwrap());
    in_directory(scratch, &line).prints(expected);
}

#[test]
fn races_without_a_call_are_found_in_stripped_code_and_in_shared_memory() {
    let scratch = Scratch::new("races-found");
    let exchange = "__atomic_exchange_n(count, *count + 1, __ATOMIC_SEQ_CST);";
    let spin_lock =
        "for (long n = 0; __sync_lock_test_and_set(count + 1, 1); count[2] = n++); ++*count; count[1] = 0;";
    for (flags, racy, correct) in
        [("-s", LOST_UPDATE, "LOCKED(0, ++*count)"), ("-s -DFORKS", exchange, spin_lock)]
    {
        compile(&scratch, flags, racy);
        in_directory(&scratch, &format!("{RUN} 0..200")).exits(1).prints("WRONG");
        compile(&scratch, flags, correct);
        in_directory(&scratch, &format!("{RUN} 0..10")).exits(0);
    }
}

#[test]
fn a_race_of_plain_stores_is_found_by_steps() {
    let scratch = Scratch::new("races-steps");
    compile(&scratch, "-s", "int n = *count; for (volatile int i = 0; i < 500; i++); *count = n + 1;");
    scratch.put("c.toml", format!("{CLUSTER}preempt_by_steps = true"));
    in_directory(&scratch, &format!("{RUN} 0..200")).exits(1).prints("WRONG");
}

#[test]
fn a_switch_has_its_line_and_a_fix_that_only_removes_it_is_not_confirmed() {
    let scratch = Scratch::new("races-trigger");
    compile(&scratch, "-g", LOST_UPDATE);
    shrink(&scratch, "at work.c:1 in work");
    let fixed = "fixed small.repro --jobs 1 --variations 0 --confidence 60";
    compile(&scratch, "-g", "\n__sync_fetch_and_add(count, 1);");
    in_directory(&scratch, fixed).exits(0);
    compile(&scratch, "-g", "++*count;");
    in_directory(&scratch, &format!("{fixed} --for 200ms")).exits(2).prints("trigger no longer exists");
}

#[test]
fn blocked_and_crashed_threads_have_their_lines() {
    let scratch = Scratch::new("races-stacks");
    for (work, expected) in [
        ("LOCKED(!second, usleep(50000); LOCKED(!!second, ))", "waits at work.c:1 < main.c:"),
        ("if (!second) __builtin_abort();", "work.c:1  work"),
    ] {
        compile(&scratch, "-g", work);
        in_directory(&scratch, "replay c.toml 0").exits(1).prints(expected);
    }
}

#[test]
fn a_counting_loop_is_a_spin_only_if_no_thread_ends_it() {
    let scratch = Scratch::new("races-loops");
    let work = r#"long n = 0; if (second) usleep(1000), flag = ENDS; else { while (!flag) n++; printf("%ld\n", n); *count = 2; }"#;
    compile(&scratch, "-DENDS=1", work);
    in_directory(&scratch, &format!("{RUN} 0..1")).exits(0);
    compile(&scratch, "-DENDS=0", work);
    scratch.put("c.toml", format!("faults_for = '10ms'\nsettle = '10ms'\n{CLUSTER}"));
    in_directory(&scratch, "replay c.toml 0").exits(1).prints("computes without a system call");
}

#[test]
fn a_read_behind_an_unlock_is_found_in_a_program_that_is_named_like_an_interpreter() {
    let scratch = Scratch::new("races-unlock");
    // No thread waits for the lock, so that the unlock makes no call.
    let work = "if (!pthread_mutex_trylock(locks)) { int n = ++flag; pthread_mutex_unlock(locks); if (n != flag) puts(\"WRONG\"); } *count = 2;";
    compile(&scratch, "-o node", work);
    scratch.put("c.toml", CLUSTER.replace("a.out", "node"));
    in_directory(&scratch, &format!("{RUN} 0..200")).exits(1).prints("WRONG");
}

#[test]
fn a_loop_that_changes_only_memory_is_not_held_at_a_real_time() {
    let scratch = Scratch::new("races-memory");
    // The registers repeat in each round. A hold would let simulated time pass.
    let work = r#"static __thread int own; struct timespec from, to; *count = 2; if (second) return 0;
        #define COUNT(n) asm volatile("1: incl %0; testl $1 << 26, %0; jz 1b" : "+m"(n));
        clock_gettime(CLOCK_MONOTONIC, &from); COUNT(own) COUNT(count[1]) clock_gettime(CLOCK_MONOTONIC, &to);
        if ((to.tv_sec - from.tv_sec) * 1000000000 + to.tv_nsec - from.tv_nsec > 100000) puts("WRONG");"#;
    compile(&scratch, "-s", work);
    scratch.put("c.toml", CLUSTER.replace("'preemption'", "").replace("300ms", "10s"));
    in_directory(&scratch, "replay c.toml 0").exits(0);
}
