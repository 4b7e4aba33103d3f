//! What `/proc` shows of other processes and of threads: `proc_pid(5)`.

use crate::sys_children::{child, status_of};
use crate::sys_jobs::{block, change_of};
use crate::sys_support::*;
use crate::sys_terminals::terminal;
use std::fs;
use std::os::unix::fs::MetadataExt;

cases![states, threads_and_signals, files_of_a_child, titles, terminals_and_start_times, two_readers];

fn text(id: i32, name: &str) -> String {
    fs::read_to_string(format!("/proc/{id}/{name}")).unwrap()
}

/// Returns a field of `stat`, by its number in the manual.
fn field(id: i32, number: usize) -> i64 {
    text(id, "stat").split_whitespace().nth(number - 1).unwrap().parse().unwrap()
}

fn show_lines(id: i32, name: &str, starts: &[&str]) {
    say(
        name,
        Vec::from_iter(
            text(id, name).lines().filter(|line| starts.iter().any(|start| line.starts_with(start))),
        ),
    );
}

fn is_listed(directory: &str, id: i32) -> bool {
    fs::read_dir(directory).unwrap().flatten().any(|entry| entry.file_name() == id.to_string().as_str())
}

/// Starts a child, and returns when it sleeps after `prepare`.
unsafe fn sleeper(prepare: impl FnOnce()) -> i32 {
    let id = child(|| {
        prctl(PR_SET_PDEATHSIG, SIGKILL);
        prctl(PR_SET_NAME, c"sleeper".as_ptr());
        prepare();
        pause();
    });
    settle();
    id
}

unsafe fn states() {
    let id = sleeper(|| ());
    let state = || show_lines(id, "status", &["Name", "State", "Threads", "Umask"]);
    let directory = open_with(&format!("/proc/{id}"), O_DIRECTORY);
    let stat = openat(directory, path("stat"), 0);
    say(
        "family",
        (field(id, 4) == i64::from(getpid()), status(directory).st_uid == getuid(), is_listed("/proc", id)),
    );
    show_lines(getpid(), "status", &["State"]);
    state();
    kill(id, SIGSTOP);
    change_of(id, WUNTRACED);
    state();
    show("as a pidfd", syscall(SYS_pidfd_send_signal, directory, SIGKILL, 0, 0));
    waitid(P_PID, id as u32, &mut zeroed(), WEXITED | WNOWAIT);
    state();
    say("zombie", (text(id, "cmdline"), field(id, 23), is_listed("/proc", id)));
    status_of(id);
    // The directory of a new process lets the model free those of the former ones.
    say("gone", (is_listed("/proc", sleeper(|| ())), is_listed("/proc", id)));
    get("open file", stat, 9);
    say("open directory", openat(directory, path("stat"), 0));
}

unsafe fn threads_and_signals() {
    extern "C" fn handler(_: i32) {}
    let id = sleeper(|| {
        signal(SIGHUP, SIG_IGN);
        signal(SIGTERM, handler as *const () as usize);
        block(&[SIGUSR1, SIGUSR2]);
        _ = std::thread::Builder::new().name("worker".into()).spawn(|| {
            let own = fs::read_link("/proc/thread-self").unwrap();
            say("own", own.to_str() == Some(&format!("{}/task/{}", getpid(), gettid())));
            raise(SIGUSR1);
            pause();
        });
    });
    kill(id, SIGUSR2);
    for entry in fs::read_dir(format!("/proc/{id}/task")).unwrap() {
        let thread = entry.unwrap().file_name().to_str().unwrap().parse().unwrap();
        show_lines(thread, "status", &["Name", "Threads", "SigPnd", "ShdPnd", "SigBlk"]);
        say(
            "stat",
            ([20, 31, 32, 33, 34, 38].map(|number| field(thread, number)), is_listed("/proc", thread)),
        );
        ok("another's thread", open_with(&format!("/proc/self/task/{thread}"), 0));
    }
}

unsafe fn files_of_a_child() {
    fs::create_dir("d").unwrap();
    let id = sleeper(|| {
        chdir(path("d"));
        dup3(open_with("f", O_CREAT | O_WRONLY | O_APPEND), 20, O_CLOEXEC);
        put(20, b"abc");
        lockf(20, F_LOCK, 2);
        setrlimit(RLIMIT_NOFILE, &rlimit { rlim_cur: 30, rlim_max: 40 });
    });
    let link = |name| fs::read_link(format!("/proc/{id}/{name}"));
    for name in ["cwd", "fd/20", "fd/21", "fd/020"] {
        io(name, link(name).map(|path| path.file_name().unwrap().to_owned()));
    }
    say("exe", link("exe").unwrap() == std::env::current_exe().unwrap());
    say("through links", [text(id, "cwd/f"), text(id, "fd/20")]);
    say("mode", fs::symlink_metadata(format!("/proc/{id}/fd/20")).unwrap().mode());
    show_lines(id, "fdinfo/20", &["pos", "flags"]);
    for value in ["1001", "1000\n"] {
        io("adjust", fs::write(format!("/proc/{id}/oom_score_adj"), value));
    }
    say("adjusted", text(id, "oom_score_adj"));
    show_lines(id, "limits", &["Max open files"]);
    say("maps", ["[stack]\n", "[heap]\n", "/libc.so.6\n"].map(|name| text(id, "maps").contains(name)));
    let is_own =
        |line: &str| line.contains(&format!(": POSIX  ADVISORY  WRITE {id} ")) && line.ends_with(" 3 4");
    say("lock", fs::read_to_string("/proc/locks").unwrap().lines().any(is_own));
}

unsafe fn titles() {
    let original = text(getpid(), "cmdline");
    say("original", original.split_terminator('\0').eq(std::env::args()));
    for length in [2, original.len() + 5] {
        let title = "t".repeat(length) + "\0";
        let id = sleeper(|| title.as_ptr().copy_to(field(getpid(), 48) as *mut u8, title.len()));
        say("title", text(id, "cmdline") == title.clone() + original.get(title.len()..).unwrap_or_default());
        say("variables", text(id, "environ").starts_with("ttttt\0"));
    }
}

unsafe fn terminals_and_start_times() {
    let (_, slave) = terminal();
    let first = sleeper(|| _ = setsid());
    let second = sleeper(|| _ = login_tty(slave));
    say("none", [field(first, 7), field(first, 8)]);
    say(
        "terminal",
        (
            field(second, 7) as u64 == status(slave).st_rdev,
            [5, 6, 8].map(|number| field(second, number) == i64::from(second)),
        ),
    );
    say("later", field(second, 22) - field(first, 22) >= 3);
}

unsafe fn two_readers() {
    let [one, other] = [(); 2].map(|()| open_with("/proc/self/comm", 0));
    prctl(PR_SET_NAME, c"before".as_ptr());
    get("one", one, 2);
    fs::write("/proc/self/comm", "after").unwrap();
    get("other", other, 20);
    get("one", one, 20);
    get_at("from the start", one, 20, 0);
}
