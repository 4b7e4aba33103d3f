//! The attributes of a program's process: its user, its limits and its settings.

use super::CallStop::Errno;
use super::base::arguments::{Address, Dependent, Length, Signed, choices};
use super::calls::calls;
use super::credentials::ProcessCredentials;
use super::processes::{ChildChange, ProcessIds};
use super::{CallResult, Kernel, pseudo};
use crate::kernel::Caller;
use libc::*;
use seedfast_sim::BTreeMap;

/// The length of a thread's name, with its terminator.
const NAME: usize = 16;

choices! {
    enum LimitedResource {
        modelled: [RLIMIT_NOFILE, RLIMIT_FSIZE, RLIMIT_NPROC, RLIMIT_SIGPENDING, RLIMIT_AS, RLIMIT_DATA, RLIMIT_MEMLOCK],
        ignored: [
            RLIMIT_CPU | RLIMIT_RTTIME | RLIMIT_NICE | RLIMIT_RTPRIO => "computation takes no simulated time",
            RLIMIT_CORE | RLIMIT_MSGQUEUE => "there are no core files or message queues",
            RLIMIT_STACK => "the stacks were sized at the start",
            RLIMIT_RSS | RLIMIT_LOCKS => "Linux ignores them too",
        ],
        otherwise: EINVAL,
    }
    enum ProcessOption {
        modelled: [
            PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER,
            PR_SET_NAME, PR_GET_NAME, PR_GET_PDEATHSIG, PR_GET_DUMPABLE, PR_GET_KEEPCAPS, PR_GET_NO_NEW_PRIVS,
            PR_GET_CHILD_SUBREAPER, PR_GET_THP_DISABLE, PR_GET_TIMERSLACK, PR_GET_SECCOMP, PR_CAPBSET_READ,
            PR_CAPBSET_DROP, PR_CAP_AMBIENT, PR_GET_SECUREBITS, PR_SET_KEEPCAPS, PR_SET_NO_NEW_PRIVS,
        ],
        ignored: [
            PR_SET_DUMPABLE | PR_SET_PTRACER | PR_SET_VMA => "they concern only debuggers",
            PR_SET_THP_DISABLE | PR_SET_TIMERSLACK => "they concern only speed",
        ],
        refused: [PR_SET_SECCOMP, PR_SET_TSC, PR_SET_MM],
    }
}

calls! { |kernel, thread|
    pseudo::PANIC(text: Address, length: Length, path: Address, path_length: Length, line: Length, column: Length) =>
        kernel.panic(thread, [text, length], [path, path_length], line, column);
    SYS_getrlimit(resource: LimitedResource, old: Address) => kernel.exchange_limit(0, resource, None, Some(old));
    SYS_setrlimit(resource: LimitedResource, new: Address) => kernel.exchange_limit(0, resource, Some(new), None);
    /// A limit that is ignored can be read back. Limits of memory leave out the stacks and the code of a function.
    SYS_prlimit64(process: Signed, resource: LimitedResource, new: Address, old: Address) =>
        kernel.exchange_limit(process, resource, (new != 0).then_some(new), (old != 0).then_some(old));
    /// A setting that is ignored can be read back.
    SYS_prctl(option: ProcessOption, word: Dependent, second: Dependent) =>
        kernel.caller.control_process(thread, option, word, second);
}

#[derive(Clone, Default)]
pub(super) struct ProcessAttributes {
    pub(super) ids: ProcessIds,
    pub(super) credentials: ProcessCredentials,
    /// Whether it has ended, and is current only until the next switch.
    pub(super) has_ended: bool,
    pub(super) is_stopped: bool,
    /// The addresses of the first argument of an executable, of its first variable, and behind its last one.
    pub(super) strings: [usize; 3],
    /// The value of `oom_score_adj`, which is only stored.
    pub(super) oom_adjustment: i32,
    /// The number of its controlling terminal.
    pub(super) terminal: Option<u32>,
    /// The stop or continuation that its parent has not awaited yet.
    pub(super) unreported: Option<ChildChange>,
    /// The soft and the hard limits that were changed.
    limits: BTreeMap<u32, [u64; 2]>,
    /// The arguments of the options of `prctl` that are only stored.
    settings: BTreeMap<ProcessOption, usize>,
    /// The last reading of the processor time, in nanoseconds.
    pub(super) processor_time: u64,
}

impl ProcessAttributes {
    /// Returns the attributes with which a child begins.
    pub(super) fn fork(&self, child: i32) -> Self {
        let mut settings = self.settings.clone();
        settings.remove(&ProcessOption::PR_SET_PDEATHSIG);
        settings.remove(&ProcessOption::PR_SET_CHILD_SUBREAPER);
        let ids = ProcessIds { own: child, parent: self.ids.own, ..self.ids };
        ProcessAttributes {
            ids,
            credentials: self.credentials.clone(),
            terminal: self.terminal,
            strings: self.strings,
            oom_adjustment: self.oom_adjustment,
            limits: self.limits.clone(),
            settings,
            ..Self::default()
        }
    }

    /// Returns the soft and the hard limit of a resource.
    pub(super) fn limits(&self, resource: u32) -> [u64; 2] {
        self.limits.get(&resource).copied().unwrap_or(match resource {
            RLIMIT_NOFILE => [65_536, 1 << 20],
            RLIMIT_SIGPENDING => [65_536; 2],
            RLIMIT_STACK => [8 << 20, RLIM_INFINITY],
            _ => [RLIM_INFINITY; 2],
        })
    }

    fn set_limits(&mut self, resource: u32, [soft, hard]: [u64; 2]) -> CallResult<()> {
        if soft > hard {
            return Err(Errno(EINVAL));
        }
        if hard > self.limits(resource)[1] {
            return Err(Errno(EPERM));
        }
        self.limits.insert(resource, [soft, hard]);
        Ok(())
    }

    pub(super) fn has_no_new_privileges(&self) -> bool {
        self.settings.contains_key(&ProcessOption::PR_SET_NO_NEW_PRIVS)
    }

    pub(super) fn adopts_orphans(&self) -> bool {
        self.settings.get(&ProcessOption::PR_SET_CHILD_SUBREAPER).is_some_and(|word| *word != 0)
    }

    pub(super) fn parent_death_signal(&self) -> Option<i32> {
        self.settings
            .get(&ProcessOption::PR_SET_PDEATHSIG)
            .map(|word| *word as i32)
            .filter(|signal| *signal != 0)
    }
}

impl Caller {
    pub(super) fn soft_limit(&self, resource: u32) -> u64 {
        self.process.attributes.limits(resource)[0]
    }

    fn control_process(
        &mut self,
        thread: usize,
        option: ProcessOption,
        word: usize,
        second: usize,
    ) -> CallResult {
        use ProcessOption as O;
        let stored =
            |caller: &Self, option| caller.process.attributes.settings.get(&option).map(|word| *word as i64);
        let put_stored = |caller: &mut Self, option| {
            caller.put_value(word, stored(caller, option).unwrap_or(0) as i32).map(|()| 0)
        };
        match option {
            O::PR_SET_NAME => {
                let name = self.string(word)?;
                self.process.threads.set_name(thread, &name);
                Ok(0)
            }
            O::PR_GET_NAME => {
                let name = self.process.threads.name(thread).to_vec();
                self.put_struct(word, |to: &mut [u8; NAME]| to[..name.len()].copy_from_slice(&name))
                    .map(|()| 0)
            }
            O::PR_GET_PDEATHSIG => put_stored(self, O::PR_SET_PDEATHSIG),
            O::PR_GET_CHILD_SUBREAPER => put_stored(self, O::PR_SET_CHILD_SUBREAPER),
            O::PR_GET_DUMPABLE => Ok(stored(self, O::PR_SET_DUMPABLE).unwrap_or(1)),
            O::PR_GET_KEEPCAPS => Ok(self.credentials().keeps_capabilities.into()),
            O::PR_GET_NO_NEW_PRIVS => Ok(stored(self, O::PR_SET_NO_NEW_PRIVS).unwrap_or(0)),
            O::PR_GET_THP_DISABLE => Ok(stored(self, O::PR_SET_THP_DISABLE).unwrap_or(0).min(1)),
            O::PR_GET_TIMERSLACK => {
                Ok(stored(self, O::PR_SET_TIMERSLACK).filter(|slack| *slack > 0).unwrap_or(50_000))
            }
            O::PR_GET_SECCOMP => Ok(SECCOMP_MODE_DISABLED.into()),
            O::PR_GET_SECUREBITS if self.credentials().keeps_capabilities => Ok(SECBIT_KEEP_CAPS.into()),
            O::PR_GET_SECUREBITS => Ok(0),
            O::PR_CAPBSET_READ => self.credentials().read_bound(word),
            O::PR_CAPBSET_DROP => self.credentials_mut().drop_bound(word),
            O::PR_CAP_AMBIENT => self.credentials_mut().control_ambient(word as i32, second),
            O::PR_SET_PDEATHSIG if word as u32 > SIGRTMAX() as u32 => Err(Errno(EINVAL)),
            O::PR_SET_DUMPABLE | O::PR_SET_KEEPCAPS if word as u32 > 1 => Err(Errno(EINVAL)),
            O::PR_SET_NO_NEW_PRIVS if word as u32 != 1 => Err(Errno(EINVAL)),
            O::PR_SET_KEEPCAPS => {
                self.credentials_mut().keeps_capabilities = word as u32 == 1;
                Ok(0)
            }
            O::PR_SET_PDEATHSIG
            | O::PR_SET_CHILD_SUBREAPER
            | O::PR_SET_DUMPABLE
            | O::PR_SET_PTRACER
            | O::PR_SET_VMA
            | O::PR_SET_NO_NEW_PRIVS
            | O::PR_SET_THP_DISABLE
            | O::PR_SET_TIMERSLACK => {
                self.process.attributes.settings.insert(option, word);
                Ok(0)
            }
        }
    }
}

impl Kernel {
    fn exchange_limit(
        &mut self,
        process: i32,
        resource: LimitedResource,
        new: Option<usize>,
        old: Option<usize>,
    ) -> CallResult {
        let new = new.map(|new| self.caller.get(new)).transpose()?;
        let mut family = self.family();
        let id = family.named_process(process)?.own;
        let error = if family.table.is_supervisor(id) { EPERM } else { ESRCH };
        let attributes = family.attributes(id).ok_or(Errno(error))?;
        let former = attributes.limits(resource as u32);
        if let Some(new) = new {
            attributes.set_limits(resource as u32, new)?;
            self.in_process(id, |kernel| kernel.caller.limit_heap());
        }
        old.map_or(Ok(()), |old| self.caller.put_value(old, former)).map(|()| 0)
    }
}
