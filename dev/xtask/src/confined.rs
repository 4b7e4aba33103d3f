//! `cargo xtask confined`: runs a command without privileges, under a system call filter like Docker's default.
//!
//! Source: `seccomp/default.json` of `moby/profiles`. That lists what it allows, and this the rest, except for obsolete
//! calls and rare families of sockets.

use crate::{TaskResult, cannot, shell};
use serde_json::{Value, json};
use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitStatus};
use std::{env, fs, io};

const REFUSED: &str = "io_uring_setup io_uring_enter io_uring_register \
    unshare setns mount umount2 pivot_root fsopen fsconfig fsmount fspick open_tree move_mount mount_setattr \
    userfaultfd perf_event_open bpf kcmp pidfd_getfd process_madvise fanotify_init open_by_handle_at \
    get_mempolicy set_mempolicy mbind migrate_pages move_pages add_key request_key keyctl \
    sethostname setdomainname settimeofday clock_settime syslog acct quotactl swapon swapoff vhangup \
    reboot kexec_load init_module finit_module delete_module";
/// The allowed arguments of `personality`. None of them turns off the randomisation of addresses.
const PERSONAS: [u32; 5] = [0, 8, 0x2_0000, 0x2_0008, u32::MAX];
/// The flags of `clone` that create namespaces.
const NAMESPACES: u32 = 0x7e02_0000;
/// Root becomes user 65534. The other ids have to exist too, or calls that name them would fail with another error.
const ID_MAP: &str = "65534 0 1\n0 1 65534\n";

/// Runs the README's test command in a confined child.
pub(crate) fn tests() -> TaskResult {
    shell::run(shell::cargo().args(["xtask", "confined", "cargo", "test", "--workspace", "--locked"]))
}

/// Runs the command, and exits with its code.
pub(crate) fn run(words: &[OsString]) -> TaskResult {
    if shell::text(Command::new("id").arg("-u"))?.trim() == "0" {
        let status = run_unprivileged(words).or_else(|why| {
            cannot(format!("root cannot enter a user namespace: {why}; run this as an ordinary user"))
        })?;
        std::process::exit(status.code().unwrap_or(1));
    }
    // A filter cannot read the flags of `clone3`. With this error, the C library falls back to `clone`.
    let applied = refuse(&[json!({ "syscall": "clone3" })], nix::libc::ENOSYS);
    let applied = applied.and_then(|()| refuse(&rules(), nix::libc::EPERM));
    applied.or_else(|why| cannot(format!("the filter cannot be installed: {why}")))?;
    let mut command = Command::new(&words[0]);
    command.args(&words[1..]);
    // Build scripts that watch the variables of `cargo run` would otherwise run again.
    for (name, _) in shell::cargo().get_envs().filter(|(_, value)| value.is_none()) {
        command.env_remove(name);
    }
    let why = command.exec();
    cannot(format!("`{}` cannot be started: {why}", shell::line(&command)))
}

/// Runs this task in a user namespace, where root loses its id and its capabilities, but still owns the checkout.
fn run_unprivileged(words: &[OsString]) -> io::Result<ExitStatus> {
    let script = r#"until grep -q . /proc/self/uid_map; do sleep 0.01; done; exec "$0" confined "$@""#;
    let mut child = Command::new("unshare")
        .args(["--user", "sh", "-c", script])
        .arg(env::current_exe()?)
        .args(words)
        .spawn()?;
    let maps = ["gid_map", "uid_map"].map(|name| format!("/proc/{}/{name}", child.id()));
    while child.try_wait()?.is_none() && !fs::read(&maps[0])?.is_empty() {
        std::thread::yield_now();
    }
    let mapped = maps.iter().try_for_each(|path| fs::write(path, ID_MAP));
    if mapped.is_err() {
        child.kill()?;
    }
    mapped.and(child.wait())
}

fn rules() -> Vec<Value> {
    let first_argument =
        |op: Value, value: u32| json!({ "index": 0, "type": "dword", "op": op, "val": value });
    let mut rules: Vec<Value> = REFUSED.split_whitespace().map(|call| json!({ "syscall": call })).collect();
    let other_persona = PERSONAS.map(|persona| first_argument(json!("ne"), persona));
    rules.push(json!({ "syscall": "personality", "args": other_persona }));
    for flag in (0..u32::BITS).map(|bit| 1 << bit).filter(|flag| flag & NAMESPACES != 0) {
        rules.push(
            json!({ "syscall": "clone", "args": [first_argument(json!({ "masked_eq": flag }), flag)] }),
        );
    }
    rules
}

/// Makes the calls that match a rule fail, for this thread and the programs that it executes.
fn refuse(rules: &[Value], errno: i32) -> Result<(), seccompiler::Error> {
    let filters = json!({ "only": { "match_action": { "errno": errno }, "mismatch_action": "allow", "filter": rules } });
    let filters =
        seccompiler::compile_from_json(filters.to_string().as_bytes(), env::consts::ARCH.try_into()?)?;
    seccompiler::apply_filter(&filters["only"])
}
