//! Records what a program tried in vain and what it printed, in a diagnostic replay and in the first boot.
//! `cluster::remedies` has the words.
//!
//! Programs probe for much that they can do without. So each symptom comes with the evidence that it mattered: its
//! process failed right after it, or an error message names its path or its host.
#![expect(non_upper_case_globals, reason = "libc names the system calls so")]

use super::output::StartOutput;
use crate::kernel::files::InodeId;
use crate::kernel::{CallResult, CallStop, Kernel, PowerDamage, SystemCall, optional};
use libc::*;
use seedfast_boundary::{ObservationKind, Output};
use seedfast_languages::starts;
use seedfast_sim::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddrV4};

/// Maximum number of symptoms that are kept for a start. The oldest are discarded.
const MOST_SYMPTOMS: usize = 256;
/// Maximum number of calls from a symptom to the failure that it explains, without those that print or tidy up.
const CALLS_TO_FAILURE: u64 = 25;

/// Something that a program tried in vain.
#[derive(Clone, PartialEq, Eq)]
pub enum Symptom {
    /// The model returned this error, because it lacks the call or the request.
    RefusedCall {
        number: i64,
        error: i32,
    },
    /// It may not change its user or its groups.
    UserChange {
        number: i64,
    },
    MissingPath(String),
    /// It could not create or enter this path, because a directory is missing.
    MissingDirectory(String),
    /// It found a pid file or a lock that it has not created since its start.
    LeftoverFile(String),
    UnknownName(String),
    OutsideAddress(SocketAddrV4),
    /// It connected to this port of its own host.
    LoopbackPort(u16),
    Syslog,
}

pub struct NotedSymptom {
    pub symptom: Symptom,
    /// Whether it was the last symptom of a process that failed soon after.
    pub precedes_failure: bool,
    /// The process, and the number of calls that it had made.
    origin: (i32, u64),
}

/// How the first process ended by itself.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum StartEnd {
    Success,
    /// It exited with status 0 while its children were running.
    Detached,
    Failure,
    /// A shell reached the end of a script without `exit`, whose last command had failed.
    LastCommandFailed,
}

/// What one start of a program has left for a diagnosis.
#[derive(Default)]
pub struct StartRecord {
    /// The symptoms, the latest last.
    pub symptoms: Vec<NotedSymptom>,
    pub output: StartOutput,
    /// What a power loss had done to the last of the damaged files that it has opened for reading.
    pub opened_damage: Option<PowerDamage>,
    /// The number of that loss. The files of earlier ones may have been repaired.
    opened_loss: u64,
    /// Whether it has got `EIO` or `ENOSPC`, has opened a file that had, or follows a start that has failed after that.
    pub follows_disk_error: bool,
    pub end: Option<StartEnd>,
    /// The paths that it has created, as it has named them.
    created: BTreeSet<String>,
    /// The number of calls of each process.
    calls: BTreeMap<i32, u64>,
}

impl StartRecord {
    pub fn has_failed(&self) -> bool {
        matches!(self.end, Some(StartEnd::Failure | StartEnd::LastCommandFailed))
    }

    pub fn call_count(&self) -> u64 {
        self.calls.values().sum()
    }
}

/// The latest two starts of a node's program, and what faults have done to earlier ones.
#[derive(Default)]
pub struct StartHistory {
    pub(super) current: StartRecord,
    previous: Option<StartRecord>,
    /// Whether any start was ended from outside.
    pub was_killed: bool,
    /// The files on which a call of any start has failed with `EIO` or `ENOSPC`.
    failed_files: BTreeSet<InodeId>,
}

impl StartHistory {
    /// Returns the start that shows best why the program fails. The current one may not have got that far yet.
    pub fn telling(&self) -> &StartRecord {
        let is_young = |previous: &&StartRecord| {
            previous.has_failed()
                && self.current.end.is_none()
                && self.current.call_count() < previous.call_count()
        };
        self.previous.as_ref().filter(is_young).unwrap_or(&self.current)
    }
}

/// Returns the argument that is the path of a call, and whether the call needs its directory to exist.
fn path_argument(call: &SystemCall) -> Option<(usize, bool)> {
    let [first, second, third, ..] = call.arguments;
    let creates = |flags: usize| flags as i32 & O_CREAT != 0;
    Some(match call.number {
        SYS_open => (first, creates(second)),
        SYS_openat => (second, creates(third)),
        SYS_mkdir | SYS_chdir => (first, true),
        SYS_mkdirat => (second, true),
        SYS_stat | SYS_lstat | SYS_access | SYS_execve => (first, false),
        SYS_newfstatat | SYS_statx | SYS_faccessat | SYS_faccessat2 => (second, false),
        _ => return None,
    })
}

fn is_probed(path: &str) -> bool {
    path.is_empty() || path.starts_with('<') || starts::is_probed(path)
}

impl Kernel {
    /// Begins or ends the record of the starts. It has no effect on the trace.
    pub fn record_starts(&mut self, is_on: bool) {
        self.start_history = is_on.then(Box::default);
    }

    pub fn start_history(&self) -> Option<&StartHistory> {
        self.start_history.as_deref()
    }

    fn recorded_starts(&mut self) -> &mut StartHistory {
        self.start_history.as_mut().expect("the starts are recorded")
    }

    /// Records the lines that follow the `earlier` outputs of this turn.
    pub(in crate::kernel) fn record_start_output(&mut self, earlier: usize) {
        let Some(starts) = &mut self.start_history else { return };
        for output in &self.out.outputs()[earlier..] {
            if let Output::Observe { kind: ObservationKind::LOG, bytes } = output {
                starts.current.output.push(&String::from_utf8_lossy(bytes));
            }
        }
    }

    /// Begins the record of a start. A setup that has failed stays in it, because the server is likely to fail from that.
    pub(in crate::kernel) fn begin_start_record(&mut self, follows_failed_setup: bool) {
        let Some(starts) = &mut self.start_history else { return };
        starts.was_killed |= starts.current.end.is_none() && !starts.current.calls.is_empty();
        if follows_failed_setup {
            starts.current.end = None;
        } else {
            let previous = starts.previous.insert(std::mem::take(&mut starts.current));
            starts.current.follows_disk_error = previous.follows_disk_error && previous.has_failed();
        }
    }

    #[cold]
    pub(in crate::kernel) fn note_symptom(&mut self, symptom: Symptom) {
        let process = self.caller.process.id();
        let Some(starts) = &mut self.start_history else { return };
        let StartRecord { symptoms, calls, .. } = &mut starts.current;
        let earlier = symptoms.iter().position(|noted| noted.symptom == symptom);
        let precedes_failure = earlier.is_some_and(|index| symptoms.remove(index).precedes_failure);
        if symptoms.len() == MOST_SYMPTOMS {
            symptoms.remove(0);
        }
        let origin = (process, calls.get(&process).copied().unwrap_or_default());
        symptoms.push(NotedSymptom { symptom, precedes_failure, origin });
    }

    /// Notes that the current process ends, with this status or by a signal.
    pub(in crate::kernel) fn note_process_end(&mut self, status: Option<i32>) {
        if self.start_history.is_none() {
            return;
        }
        let process = self.caller.process.id();
        let is_first = process == self.program.processes.first_id() && self.supervisor.kill_at.is_none();
        let end = is_first.then(|| match status {
            Some(0) if self.has_descendants() => StartEnd::Detached,
            Some(0) => StartEnd::Success,
            Some(_) if self.runs_script_without_exit() => StartEnd::LastCommandFailed,
            _ => StartEnd::Failure,
        });
        let start = &mut self.recorded_starts().current;
        start.end = end.or(start.end);
        let calls = start.calls.get(&process).copied().unwrap_or_default();
        if status != Some(0)
            && let Some(last) = start.symptoms.iter_mut().rfind(|noted| noted.origin.0 == process)
        {
            last.precedes_failure |= calls <= last.origin.1 + CALLS_TO_FAILURE;
        }
    }

    fn runs_script_without_exit(&self) -> bool {
        let chooses_status = |script: &str| script.contains("exit") || script.contains("set -e");
        self.is_shell()
            && matches!(&self.caller.process.space.launch().arguments[..], [_, option, script, ..]
                if option == "-c" && !chooses_status(script))
    }

    /// Examines a call that has returned.
    #[cold]
    pub(in crate::kernel) fn record_symptoms(&mut self, call: &SystemCall, outcome: CallResult) {
        let result = match outcome {
            _ if !self.supervisor.is_running => return,
            Ok(value) => value,
            Err(CallStop::Errno(number)) => -i64::from(number),
            Err(_) => return,
        };
        // A result below all errors makes the thread run a handler.
        if result < -i64::from(EHWPOISON) {
            return;
        }
        let (process, error) = (self.caller.process.id(), -result.min(0) as i32);
        let prints = matches!(call.number, SYS_write | SYS_writev) && matches!(call.arguments[0], 1 | 2);
        // Runtimes make dozens of these when they exit.
        let tidies_up = matches!(call.number, SYS_rt_sigaction | SYS_rt_sigprocmask | SYS_munmap | SYS_close);
        let starts = self.recorded_starts();
        *starts.current.calls.entry(process).or_default() += u64::from(!prints && !tidies_up);
        if matches!(error, EIO | ENOSPC) {
            starts.current.follows_disk_error = true;
            let object = self.caller.path_object_id(call.arguments[0] as i32).ok();
            let file = object.and_then(|id| self.files.inode_of_object(id));
            self.recorded_starts().failed_files.extend(file);
        }
        if let Some(name) = self.network.usage.unknown_name.take() {
            self.note_symptom(Symptom::UnknownName(name));
        }
        let number = call.number;
        let symptom = match (number, error) {
            (_, EFAULT) => None,
            (SYS_setuid | SYS_setreuid | SYS_setresuid, EPERM)
            | (SYS_setgid | SYS_setregid | SYS_setresgid | SYS_setgroups, EPERM) => {
                Some(Symptom::UserChange { number })
            }
            (_, ENOSYS | EPERM) if optional::CALLS.iter().any(|entry| entry.number == number) => {
                Some(Symptom::RefusedCall { number, error })
            }
            (SYS_connect, _) => self.symptom_of_connect(call.arguments[1], error),
            _ => self.symptom_of_path(call, result),
        };
        symptom.into_iter().for_each(|symptom| self.note_symptom(symptom));
    }

    fn symptom_of_connect(&mut self, address: usize, error: i32) -> Option<Symptom> {
        let [family, _, high, low, ip @ ..] = self.caller.get::<[u8; 8]>(address).ok()?;
        let to = SocketAddrV4::new(Ipv4Addr::from(ip), u16::from_be_bytes([high, low]));
        match (i32::from(family), error) {
            (AF_UNIX, ENOENT) => {
                let path = self.caller.string(address + size_of::<sa_family_t>()).ok()?;
                (path == b"/dev/log").then_some(Symptom::Syslog)
            }
            (AF_INET, ENETUNREACH) => Some(Symptom::OutsideAddress(to)),
            (AF_INET, ECONNREFUSED | EINPROGRESS) if to.ip().is_loopback() => {
                Some(Symptom::LoopbackPort(to.port()))
            }
            _ => None,
        }
    }

    fn note_opened(&mut self, inode: InodeId) {
        let damage = self.files.remains.damage.get(&self.files.path_of(inode)).cloned();
        let starts = self.recorded_starts();
        starts.current.follows_disk_error |= starts.failed_files.contains(&inode);
        if let Some((loss, damage @ (PowerDamage::Torn(_) | PowerDamage::Unsynced(_)))) = damage
            && loss >= starts.current.opened_loss
        {
            starts.current.opened_loss = loss;
            starts.current.opened_damage = Some(damage);
        }
    }

    fn symptom_of_path(&mut self, call: &SystemCall, result: i64) -> Option<Symptom> {
        let (address, creates) = path_argument(call).filter(|_| call.number != SYS_execve || result < 0)?;
        let path = String::from_utf8_lossy(&self.caller.string(address).ok()?).into_owned();
        if is_probed(&path) {
            return None;
        }
        let is_open = matches!(call.number, SYS_open | SYS_openat) && result >= 0 && self.diagnosis.is_some();
        // A log that is only appended to cannot be why a start fails.
        let is_readable =
            |id: &_| self.objects.peek(*id).is_some_and(|open| open.flags & O_ACCMODE != O_WRONLY);
        let object = self.caller.path_object_id(result as i32).ok().filter(|_| is_open).filter(is_readable);
        if let Some(inode) = object.and_then(|id| self.files.inode_of_object(id)) {
            self.note_opened(inode);
        }
        let start = &mut self.recorded_starts().current;
        let is_lock = path.ends_with(".pid") || path.to_ascii_lowercase().ends_with("lock");
        match -result.min(0) as i32 {
            ENOENT if creates => Some(Symptom::MissingDirectory(path)),
            ENOENT => Some(Symptom::MissingPath(path)),
            _ if result >= 0 && creates => {
                start.symptoms.retain(|noted| match &noted.symptom {
                    Symptom::MissingPath(own) | Symptom::MissingDirectory(own) => *own != path,
                    Symptom::LeftoverFile(own) => *own != path,
                    _ => true,
                });
                start.created.extend(is_lock.then_some(path));
                None
            }
            error if is_lock && (result >= 0 || error == EEXIST) && !start.created.contains(&path) => {
                Some(Symptom::LeftoverFile(path))
            }
            _ => None,
        }
    }
}
