//! Executables of the machine as programs, and as the children of functions.

use super::reports::{assert_lines, unshrunk};
use super::*;
use seedfast_sim::Loss;
use std::io::{Read, Write};
use std::path::Path;
use std::process::{Command, Stdio};

fn shell(script: &str) -> Cluster {
    calm().client_executables("shell", 1, "sh").args(["-c", script])
}

/// Returns a cluster whose client is a program in C, which Rust's linker compiles.
fn compiled(directory: &Path, flags: &[&str], source: &str) -> Cluster {
    std::fs::write(directory.join("main.c"), source).unwrap();
    let status =
        Command::new("cc").current_dir(directory).args(["-O1", "-pthread", "main.c"]).args(flags).status();
    assert!(status.unwrap().success());
    calm().machine_path_at(directory, "/opt").client_executables("c", 1, "/opt/a.out")
}

#[test]
fn what_terminals_and_job_control_lack_is_refused() {
    for (script, what) in [
        ("stty -F /dev/ptmx olcuc", "a mode of a terminal"),
        ("kill -STOP $$", "a stop of the first process"),
    ] {
        let failure = run(&shell(script), 1).failure();
        assert!(failure.starts_with("unsupported") && failure.contains(what), "{failure}");
    }
}

#[test]
fn a_script_runs_pipelines_in_simulated_time() {
    let script = "#!/bin/sh\necho $0 $1 $GREETING | tr a-z A-Z; sleep 50 & wait; date +%FT%T; cat prepared";
    let cluster = calm().client_executables("a", 1, "run.sh").file("run.sh", script).args(["{host}"]);
    let cluster = cluster.env("GREETING", "hello").setup_command(["sh", "-c", "echo once >> prepared"]);
    assert_eq!(run(&cluster, 1).printed(), ["/SRV/RUN.SH A-0 HELLO", "2026-01-01T00:00:50", "once"]);
    let used = cluster.machine_files_used();
    assert!(
        ["date", "libc.so.6"].iter().all(|name| used.iter().any(|path| path.ends_with(name))),
        "{used:?}"
    );
}

#[test]
fn a_link_in_usr_shows_the_configuration_of_a_package_and_no_more() {
    let target = "/etc/pam.d/other";
    let package = tempfile::tempdir().unwrap();
    let links = [("file", target), ("directory", "/etc/default"), ("outside", "/etc/pam.d/../shells")];
    for (name, to) in links {
        std::os::unix::fs::symlink(to, package.path().join(name)).unwrap();
    }
    let script =
        "cd /usr/package; for link in *; do test -e $link && stat -Lc '%n %u' $link; done; ls /etc/pam.d";
    let cluster = || shell(script).machine_path_at(package.path(), "/usr/package");
    assert_eq!(run(&cluster().file(target, ""), 1).printed(), ["file 1000", "other"]);
    if Path::new(target).is_file() {
        assert_eq!(run(&cluster(), 1).printed(), ["file 0", "other"]);
    }
}

#[test]
fn an_executable_reaches_a_function_by_its_name() {
    fn serve() {
        for stream in std::net::TcpListener::bind("0.0.0.0:80").unwrap().incoming() {
            writeln!(stream.unwrap(), "from a function").unwrap();
        }
    }
    let cluster = calm().programs("web", 1, serve).client_executables("a", 1, "bash");
    assert_eq!(run(&cluster.args(["-c", "cat < /dev/tcp/web/80"]), 1).printed(), ["from a function"]);
}

#[test]
fn a_function_spawns_children() {
    fn main() {
        let piped = || Stdio::piped();
        let mut child = Command::new("tr").args(["a", "b"]).stdin(piped()).stdout(piped()).spawn().unwrap();
        let (mut input, mut text) = (child.stdin.take().unwrap(), String::new());
        std::thread::spawn(move || input.write_all(b"aaa"));
        child.stdout.take().unwrap().read_to_string(&mut text).unwrap();
        println!("{text} {}", child.wait().unwrap());
        // With another `PATH` the standard library forks, and the child changes its own statics.
        println!("{}", Command::new("sh").env("PATH", "/bin").args(["-c", "exit 7"]).status().unwrap());
        println!("{:?}", std::env::var("PATH"));
        println!("{}", Command::new("missing").status().unwrap_err().kind());
        println!("{}", Command::new("missing").env("PATH", "/bin").status().unwrap_err().kind());
    }
    let cluster = calm().with_preemption().clients("a", 1, main);
    for seed in 0..4 {
        let ran = run(&cluster, seed);
        let expected = [
            "bbb exit status: 0",
            "exit status: 7",
            "Err(NotPresent)",
            "entity not found",
            "entity not found",
        ];
        assert_eq!(ran.printed(), expected);
        assert_eq!(ran.hash, run(&cluster, seed).hash);
    }
}

#[test]
fn the_machine_is_read_only_and_hidden_unless_it_is_named() {
    let directory = tempfile::tempdir().unwrap();
    let [named, hidden] = ["named", "hidden"].map(|name| directory.path().join(name));
    [&named, &hidden].iter().for_each(|path| std::fs::write(path, "real\n").unwrap());
    let script = "exec 2> /dev/null; cd $DIR; ls; cat named; echo x > named || echo refused; rm -f named; echo x > new; ls";
    let cluster = shell(script).env("DIR", directory.path().to_str().unwrap()).machine_path(&named);
    assert_eq!(run(&cluster, 1).printed(), ["named", "real", "refused", "new"]);
    assert_eq!(std::fs::read_to_string(named).unwrap(), "real\n");
    assert_eq!(directory.path().read_dir().unwrap().count(), 2);
}

#[test]
fn a_power_loss_ends_all_processes_and_keeps_what_was_synced() {
    let script = "[ -e a ] && exec cat a b; echo synced > a; : > b; sync; echo cached > b; (sleep 2; echo late) & wait";
    let cluster = calm().executables("a", 1, "sh").args(["-c", script]);
    let printed =
        |seed| run_with(&cluster, seed, &[(1_000, crash(Loss::Power, Some(0)))]).printed().join(" ");
    let results: Vec<String> = (0..8).map(printed).collect();
    assert!(results.iter().all(|text| text.starts_with("synced") && !text.contains("late")), "{results:?}");
    assert!(results.iter().any(|text| !text.contains("cached")), "{results:?}");
}

#[test]
fn the_processor_and_spin_loops_repeat_in_another_job() {
    let source = r#"
        #include <cpuid.h>
        #include <pthread.h>
        #include <stdio.h>
        #include <unistd.h>
        #include <x86intrin.h>
        volatile int flag;
        void *set(void *unused) { usleep(1000); flag = 1; return unused; }
        int main(void) {
            unsigned a, b, c, d, random;
            pthread_t thread;
            pthread_create(&thread, 0, set, 0);
            while (!flag) {}
            __cpuid(1, a, b, c, d);
            _rdrand32_step(&random);
            printf("%x %x\n%u %llu %p\n", a, b, random, __rdtsc(), &thread);
        }"#;
    for linking in ["-static", "-pie"] {
        let directory = tempfile::tempdir().unwrap();
        let cluster = compiled(directory.path(), &["-mrdrnd", linking], source);
        let (first, other) = (run(&cluster, 1), run(&cluster, 2));
        assert_eq!(first.printed()[0], "306d4 20800");
        assert_ne!(first.printed(), other.printed());
        assert_eq!(
            std::thread::scope(|scope| scope.spawn(|| run(&cluster, 2).hash).join().unwrap()),
            other.hash
        );
    }
}

#[test]
fn a_counting_loop_a_crash_and_an_unknown_call_are_reported_with_their_place() {
    let source = r#"
        #include <unistd.h>
        volatile long rounds, *nowhere;
        int main(int count, char **arguments) {
            if (count == 1) for (;;) rounds++;
            return count == 2 ? *nowhere : syscall(900) + 1;
        }"#;
    let directory = tempfile::tempdir().unwrap();
    let mut cluster = compiled(directory.path(), &[], source).spin_limit(Duration::from_millis(50));
    for (count, verdict) in
        ["spin: c-0: ", "crash: c-0: a segmentation fault", "unsupported: c-0: "].iter().enumerate()
    {
        cluster = cluster.args(vec!["x"; count]);
        let failure = run(&cluster, 1).failure();
        assert!(failure.starts_with(verdict) && failure.contains(" main (a.out+0x"), "{failure}");
    }
}

#[test]
fn an_abort_of_a_child_fails_the_run_unless_the_disk_has_failed_before() {
    let abort = "exec 2> /dev/null; sh -c 'kill -ABRT $$'; echo $?";
    assert!(
        run(&shell(abort), 1)
            .failure()
            .starts_with("crash: shell-0: the program aborted (process 1001 `sh`)")
    );
    assert_eq!(run(&shell(abort).allow_panics(), 1).printed(), ["134"]);
    assert_eq!(run(&shell(&format!("echo x > /dev/full 2>&1; {abort}")), 1).printed(), ["134"]);
}

#[test]
fn what_cannot_be_executed_is_named_before_the_run() {
    let refusal = |cluster: Cluster| cluster.check_executables().unwrap_err();
    let script = |text: &str| refusal(calm().executables("a", 1, "run").file("run", text));
    assert!(
        refusal(calm().executables("a", 1, "missing"))
            .starts_with("the executable `missing` of `a` is not in /usr")
    );
    assert!(refusal(calm().executables("a", 1, "./missing")).contains("does not exist"));
    assert!(refusal(calm().executables("a", 1, "./Cargo.toml")).contains("chmod +x"));
    assert!(refusal(shell("").machine_path("/missing")).contains("/missing cannot be read"));
    assert!(script("echo").contains("begin it with `#!`"));
    assert!(script("#!/bin/sh\r\n").contains("line ends of Windows"));
    assert!(script("#!/missing\n").contains("needs the interpreter /missing"));
}

/// Returns the processes of the machine that have a file mapped.
fn processes_with(file: &Path) -> Vec<String> {
    let ids = std::fs::read_dir("/proc").unwrap().flatten().flat_map(|entry| entry.file_name().into_string());
    let maps = |id: &String| std::fs::read_to_string(format!("/proc/{id}/maps")).unwrap_or_default();
    ids.filter(|id| maps(id).contains(file.to_str().unwrap())).collect()
}

fn eventually(condition: impl Fn() -> bool) {
    assert!((0..3_000).inspect(|_| sleep(10)).any(|_| condition()));
}

#[test]
fn no_process_outlives_its_run_or_the_test() {
    const SHELL: &str = "COPY_OF_THE_SHELL";
    let cluster = |shell: &str, script| calm().client_executables("a", 1, shell).args(["-c", script]);
    if let Ok(shell) = std::env::var(SHELL) {
        run(
            &cluster(&shell, "(sleep 99; :) & while :; do i=$((i + 1)); done")
                .spin_limit(Duration::from_secs(30)),
            1,
        );
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let shell = directory.path().join("sh");
    std::fs::copy("/bin/sh", &shell).unwrap();
    let finished = cluster(shell.to_str().unwrap(), "(sleep 999; :) & sleep 999");
    assert!(run(&finished, 1).failure().starts_with("clients finish"));
    assert!(processes_with(&shell).is_empty());

    let mut test = Command::new(std::env::current_exe().unwrap());
    let mut test = test.arg("no_process_outlives").env(SHELL, &shell).stdout(Stdio::null()).spawn().unwrap();
    eventually(|| processes_with(&shell).len() >= 2);
    test.kill().and_then(|()| test.wait()).unwrap();
    eventually(|| processes_with(&shell).is_empty());
}

#[test]
fn the_leaks_of_a_child_are_judged_and_its_stacks_are_not() {
    let source = r#"
        #include <fcntl.h>
        #include <pthread.h>
        #include <stdlib.h>
        #include <unistd.h>
        void *volatile kept;
        void *idle(void *unused) { pause(); return unused; }
        int main(void) {
            pthread_t thread;
            if (fork()) return sleep(1);
            for (int round = 0; round < 20; round++) {
                free(kept = malloc(40 << 20));
                kept = malloc(round % 2 ? 100000 : 200000);
                open("/dev/null", O_RDONLY);
                pthread_create(&thread, 0, idle, 0);
            }
            pause();
        }"#;
    let directory = tempfile::tempdir().unwrap();
    let leaks = || compiled(directory.path(), &[], source);
    let within = run(&leaks().max_descriptors(23).max_threads(21).max_memory(4 << 20), 0);
    assert_eq!((within.broken, within.hash), (None, run(&leaks(), 0).hash));
    for (cluster, unit) in [
        (leaks().max_descriptors(22), "descriptors"),
        (leaks().max_threads(20), "threads"),
        (leaks().max_memory(3_000_000), "bytes"),
    ] {
        assert_lines(&unshrunk(cluster), &[&[unit, "(process 1001 `a.out`)"], &[unit, "originate"]]);
    }
}

#[test]
fn only_a_certain_cycle_of_mutexes_and_joins_is_a_deadlock() {
    let source = r#"
        #define _GNU_SOURCE
        #include <linux/futex.h>
        #include <pthread.h>
        #include <string.h>
        #include <sys/syscall.h>
        #include <unistd.h>
        #define CASE(name) if (!strcmp(arguments[1], name))
        pthread_mutex_t a = PTHREAD_MUTEX_INITIALIZER, b = PTHREAD_RECURSIVE_MUTEX_INITIALIZER_NP;
        void *reversed(void *unused) { pthread_mutex_lock(&b); pthread_mutex_lock(&a); return unused; }
        void *idle(void *unused) { pause(); return unused; }
        int main(int count, char **arguments) {
            pthread_t thread;
            if (count == 1) return sleep(2);
            CASE("child") if (fork()) pause();
            pthread_mutex_lock(&a);
            pthread_create(&thread, 0, reversed, 0);
            usleep(1000);
            CASE("join") pthread_join(thread, 0);
            CASE("twice") pthread_mutex_lock(&a);
            CASE("chain") pause();
            CASE("timed") pthread_mutex_timedlock(&b, &(struct timespec){time(0) + 9999});
            CASE("semaphore") { pthread_create(&thread, 0, idle, 0); pthread_mutex_lock(&a); }
            CASE("lookalike") syscall(SYS_futex, (int[10]){2, 0, getpid() + 1, 1}, FUTEX_WAIT_PRIVATE, 2, NULL);
            pthread_mutex_lock(&b);
        }"#;
    for linking in ["-static", "-pie"] {
        let directory = tempfile::tempdir().unwrap();
        let mut cluster = compiled(directory.path(), &[linking], source).executables("s", 1, "/opt/a.out");
        for case in ["chain", "timed", "semaphore", "lookalike"] {
            cluster = cluster.args([case]);
            assert_eq!(run(&cluster, 1).broken, None, "{case}");
        }
        for case in ["order", "join", "twice", "child"] {
            cluster = cluster.args([case]);
            assert!(run(&cluster, 1).failure().starts_with("deadlock: s-0: thread"), "{case}");
        }
        assert_lines(&unshrunk(cluster), &[&["thread a.out#2 waits", "a lock that thread a.out#1 holds"]]);
    }
}

#[test]
fn what_a_server_can_do_without_is_not_refused() {
    let source = r#"
        #include <stdio.h>
        #include <sys/mman.h>
        #include <sys/msg.h>
        #include <sys/socket.h>
        #include <sys/time.h>
        #include <unistd.h>
        int main(int count, char **words) {
            if (count > 1) return msgget(0, 0);
            printf("%d %m\n", socket(AF_INET, SOCK_RAW, 1));
            printf("%d %m\n", getsockopt(socket(AF_INET, SOCK_STREAM, 0), SOL_SOCKET, 999, words, (socklen_t *) &count));
            printf("%d %m\n", chroot("/srv"));
            setitimer(ITIMER_PROF, &(struct itimerval) { .it_value.tv_sec = 1 }, 0);
            printf("%d\n", sleep(2));
            for (int i = 0; i < 2; i++) printf("%p\n", mmap(0, 1, PROT_READ, MAP_PRIVATE | MAP_ANON | MAP_32BIT, -1, 0));
        }"#;
    let directory = tempfile::tempdir().unwrap();
    let (cluster, denied) = (compiled(directory.path(), &[], source), "-1 Operation not permitted");
    assert_eq!(
        run(&cluster, 1).printed(),
        [denied, "-1 Protocol not available", denied, "0", "0x7ffff000", "0x7fffe000"]
    );
    assert_lines(&unshrunk(cluster.args(["queue"])), &[&["unsupported", "msgget"]]);
}
