//! The users, groups and capabilities of a process. Sources: `credentials(7)`, `capabilities(7)`, `setresuid(2)`.
//!
//! Linux keeps them for each thread, and libc repeats a change in all threads. Here they belong to the process, for
//! which such a repetition changes nothing.

use super::CallStop::Errno;
use super::base::arguments::{Address, Signed, Unsigned};
use super::calls::calls;
use super::processes::ProcessFamily;
use super::settings::container::{FileOwner, NodeUser};
use super::{CallResult, Caller};
use libc::{
    EINVAL, EPERM, PR_CAP_AMBIENT_CLEAR_ALL, PR_CAP_AMBIENT_IS_SET, PR_CAP_AMBIENT_LOWER,
    PR_CAP_AMBIENT_RAISE, SYS_capget, SYS_capset, SYS_getegid, SYS_geteuid, SYS_getgid, SYS_getgroups,
    SYS_getresgid, SYS_getresuid, SYS_getuid, SYS_setfsgid, SYS_setfsuid, SYS_setgid, SYS_setgroups,
    SYS_setregid, SYS_setresgid, SYS_setresuid, SYS_setreuid, SYS_setuid,
};
use linux_raw_sys::general::{
    CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_FOWNER, CAP_FSETID, CAP_KILL, CAP_NET_BIND_SERVICE, CAP_SETGID,
    CAP_SETPCAP, CAP_SETUID, CAP_SYS_CHROOT, NGROUPS_MAX,
};
use seedfast_sim::sorting::SharedSort;

const LAST_CAPABILITY: u32 = 40;
const ALL_CAPABILITIES: u64 = (2 << LAST_CAPABILITY) - 1;
/// The capabilities that Docker grants, without those for calls that the model lacks, such as raw sockets.
const OF_CONTAINER: u64 = 1 << CAP_CHOWN
    | 1 << CAP_DAC_OVERRIDE
    | 1 << CAP_FOWNER
    | 1 << CAP_FSETID
    | 1 << CAP_KILL
    | 1 << CAP_SETGID
    | 1 << CAP_SETUID
    | 1 << CAP_SETPCAP
    | 1 << CAP_NET_BIND_SERVICE
    | 1 << CAP_SYS_CHROOT;
/// The bits of the capabilities that follow the user for files.
const FOR_FILES: u64 = 1 << CAP_CHOWN | 1 << CAP_DAC_OVERRIDE | 1 << CAP_FOWNER | 1 << CAP_FSETID;
/// The versions of `capget(2)`. The first has one word for each of the three sets, and the others have two.
const CAPABILITY_VERSIONS: [u32; 3] = [0x1998_0330, 0x2007_1026, 0x2008_0522];
/// The argument that leaves an id as it is.
pub(super) const KEEP_ID: u32 = u32::MAX;

calls! { |kernel, _|
    SYS_getuid() => Ok(kernel.caller.credentials().user.real.into());
    SYS_geteuid() => Ok(kernel.caller.credentials().user.effective.into());
    SYS_getgid() => Ok(kernel.caller.credentials().group.real.into());
    SYS_getegid() => Ok(kernel.caller.credentials().group.effective.into());
    SYS_getresuid(real: Address, effective: Address, saved: Address) =>
        kernel.caller.put_ids(kernel.caller.credentials().user, [real, effective, saved]);
    SYS_getresgid(real: Address, effective: Address, saved: Address) =>
        kernel.caller.put_ids(kernel.caller.credentials().group, [real, effective, saved]);
    SYS_getgroups(room: Signed, to: Address) => kernel.caller.put_groups(room, to);
    SYS_setuid(id: Unsigned) => kernel.caller.credentials_mut().change_user(IdChange::All(id));
    SYS_setgid(id: Unsigned) => kernel.caller.credentials_mut().change_group(IdChange::All(id));
    SYS_setreuid(real: Unsigned, effective: Unsigned) =>
        kernel.caller.credentials_mut().change_user(IdChange::Two(real, effective));
    SYS_setregid(real: Unsigned, effective: Unsigned) =>
        kernel.caller.credentials_mut().change_group(IdChange::Two(real, effective));
    SYS_setresuid(real: Unsigned, effective: Unsigned, saved: Unsigned) =>
        kernel.caller.credentials_mut().change_user(IdChange::Three([real, effective, saved]));
    SYS_setresgid(real: Unsigned, effective: Unsigned, saved: Unsigned) =>
        kernel.caller.credentials_mut().change_group(IdChange::Three([real, effective, saved]));
    SYS_setfsuid(id: Unsigned) => Ok(kernel.caller.credentials_mut().change_user_for_files(id).into());
    SYS_setfsgid(id: Unsigned) => {
        let own = kernel.caller.credentials_mut();
        let is_privileged = own.can(CAP_SETGID);
        Ok(own.group.change_for_files(id, is_privileged).into())
    };
    SYS_setgroups(count: Unsigned, from: Address) => kernel.caller.set_groups(count, from);
    SYS_capget(header: Address, sets: Address) => match kernel.family().capability_header(header) {
        Ok(_) | Err(Errno(EINVAL)) if sets == 0 => Ok(0),
        header => kernel.family().put_capabilities(header?, sets),
    };
    /// Only [root](compose.md#container-images) has capabilities. Like its ids, they belong to the whole process.
    SYS_capset(header: Address, sets: Address) => match kernel.family().capability_header(header)? {
        (process, words) if process == kernel.caller.process.id() => kernel.caller.set_capabilities(words, sets),
        _ => Err(Errno(EPERM)),
    };
}

/// The arguments of `setuid`, `setreuid` or `setresuid`, or of their counterparts for groups.
#[derive(Clone, Copy)]
enum IdChange {
    All(u32),
    Two(u32, u32),
    Three([u32; 3]),
}

/// The user ids of a process, or its group ids.
#[derive(Clone, Copy, serde::Serialize)]
pub(super) struct IdSet {
    pub(super) real: u32,
    pub(super) effective: u32,
    pub(super) saved: u32,
    pub(super) for_files: u32,
}

impl IdSet {
    fn all(id: u32) -> Self {
        IdSet { real: id, effective: id, saved: id, for_files: id }
    }

    pub(super) fn has(self, id: u32) -> bool {
        [self.real, self.effective, self.saved].contains(&id)
    }

    fn changed(self, change: IdChange, is_privileged: bool) -> CallResult<Self> {
        let or = |new, former| if new == KEEP_ID { former } else { new };
        let is_own = |id| id == KEEP_ID || self.has(id);
        let ([real, effective, saved], is_allowed) = match change {
            IdChange::All(KEEP_ID) => return Err(Errno(EINVAL)),
            IdChange::All(id) if is_privileged => ([id; 3], true),
            IdChange::All(id) => ([KEEP_ID, id, KEEP_ID], id == self.real || id == self.saved),
            IdChange::Two(real, effective) => {
                let saves = real != KEEP_ID || or(effective, self.real) != self.real;
                let saved = if saves { or(effective, self.effective) } else { KEEP_ID };
                (
                    [real, effective, saved],
                    [KEEP_ID, self.real, self.effective].contains(&real) && is_own(effective),
                )
            }
            IdChange::Three(ids) => (ids, ids.into_iter().all(is_own)),
        };
        let ids = IdSet {
            real: or(real, self.real),
            saved: or(saved, self.saved),
            ..Self::all(or(effective, self.effective))
        };
        if is_allowed || is_privileged { Ok(ids) } else { Err(Errno(EPERM)) }
    }

    /// Returns the former id, whether it has changed or not.
    fn change_for_files(&mut self, id: u32, is_privileged: bool) -> u32 {
        let former = self.for_files;
        if id != KEEP_ID && (is_privileged || self.has(id)) {
            self.for_files = id;
        }
        former
    }
}

#[derive(Clone, serde::Serialize)]
pub(super) struct ProcessCredentials {
    pub(super) user: IdSet,
    pub(super) group: IdSet,
    /// The supplementary groups, in order.
    pub(super) groups: Vec<u32>,
    /// The sets of capabilities.
    pub(super) effective: u64,
    pub(super) permitted: u64,
    pub(super) inheritable: u64,
    pub(super) bounding: u64,
    pub(super) ambient: u64,
    /// Whether the permitted set outlasts the change from root to another user.
    pub(super) keeps_capabilities: bool,
}

impl Default for ProcessCredentials {
    fn default() -> Self {
        Self::new(FileOwner::default(), ALL_CAPABILITIES)
    }
}

fn capability_bit(number: usize) -> CallResult<u64> {
    if number as u32 > LAST_CAPABILITY { Err(Errno(EINVAL)) } else { Ok(1 << number as u32) }
}

impl ProcessCredentials {
    fn new(ids: FileOwner, bounding: u64) -> Self {
        let held = if ids.user == 0 { bounding } else { 0 };
        ProcessCredentials {
            user: IdSet::all(ids.user),
            group: IdSet::all(ids.group),
            groups: Vec::new(),
            effective: held,
            permitted: held,
            inheritable: 0,
            bounding,
            ambient: 0,
            keeps_capabilities: false,
        }
    }

    pub(super) fn of_user(user: &NodeUser) -> Self {
        ProcessCredentials { groups: user.groups.clone(), ..Self::new(user.ids, OF_CONTAINER) }
    }

    pub(super) fn of_supervisor() -> Self {
        Self::new(FileOwner::ROOT, ALL_CAPABILITIES)
    }

    pub(super) fn can(&self, capability: u32) -> bool {
        self.effective & 1 << capability != 0
    }

    /// Returns the owner of the files that it creates.
    pub(super) fn owner(&self) -> FileOwner {
        FileOwner { user: self.user.for_files, group: self.group.for_files }
    }

    pub(super) fn effective_ids(&self) -> FileOwner {
        FileOwner { user: self.user.effective, group: self.group.effective }
    }

    pub(super) fn is_in_group(&self, group: u32) -> bool {
        group == self.group.for_files || self.groups.contains(&group)
    }

    pub(super) fn may_signal(&self, receiver: IdSet) -> bool {
        self.can(CAP_KILL)
            || [self.user.real, self.user.effective]
                .iter()
                .any(|id| [receiver.real, receiver.saved].contains(id))
    }

    /// Returns those with which `access` checks.
    pub(super) fn as_real_user(&self) -> Self {
        ProcessCredentials {
            user: IdSet::all(self.user.real),
            group: IdSet::all(self.group.real),
            effective: if self.user.real == 0 { self.permitted } else { 0 },
            ..self.clone()
        }
    }

    fn change_user(&mut self, change: IdChange) -> CallResult {
        let former = self.user;
        self.user = former.changed(change, self.can(CAP_SETUID))?;
        if former.has(0) && !self.user.has(0) {
            self.ambient = 0;
            if !self.keeps_capabilities {
                self.permitted = 0;
            }
        }
        self.effective = match (former.effective, self.user.effective) {
            (0, 1..) => 0,
            (1.., 0) => self.permitted,
            _ => self.effective & self.permitted,
        };
        Ok(0)
    }

    fn change_group(&mut self, change: IdChange) -> CallResult {
        self.group = self.group.changed(change, self.can(CAP_SETGID))?;
        Ok(0)
    }

    fn change_user_for_files(&mut self, id: u32) -> u32 {
        let is_privileged = self.can(CAP_SETUID);
        let former = self.user.change_for_files(id, is_privileged);
        match (former, self.user.for_files) {
            (0, 1..) => self.effective &= !FOR_FILES,
            (1.., 0) => self.effective |= self.permitted & FOR_FILES,
            _ => {}
        }
        former
    }

    /// Whether the dynamic loader has to distrust the variables.
    pub(super) fn is_elevated(&self) -> bool {
        self.user.effective != self.user.real || self.group.effective != self.group.real
    }

    /// Applies an `execve` of a file that may set the user and the group.
    pub(super) fn execute(&mut self, granted: [Option<u32>; 2], may_gain: bool) {
        for (ids, granted) in [&mut self.user, &mut self.group].into_iter().zip(granted) {
            *ids =
                IdSet { real: ids.real, ..IdSet::all(granted.filter(|_| may_gain).unwrap_or(ids.effective)) };
        }
        if self.is_elevated() {
            self.ambient = 0;
        }
        let of_root = if self.user.has(0) { self.bounding | self.inheritable } else { 0 };
        self.permitted = self.ambient | if may_gain { of_root } else { of_root & self.permitted };
        self.effective = if self.user.effective == 0 { self.permitted } else { self.ambient };
        self.keeps_capabilities = false;
    }

    pub(super) fn read_bound(&self, number: usize) -> CallResult {
        Ok((self.bounding & capability_bit(number)? != 0).into())
    }

    pub(super) fn drop_bound(&mut self, number: usize) -> CallResult {
        if !self.can(CAP_SETPCAP) {
            return Err(Errno(EPERM));
        }
        self.bounding &= !capability_bit(number)?;
        Ok(0)
    }

    pub(super) fn control_ambient(&mut self, operation: i32, number: usize) -> CallResult {
        let bit = capability_bit(number)?;
        match operation {
            PR_CAP_AMBIENT_IS_SET => return Ok((self.ambient & bit != 0).into()),
            PR_CAP_AMBIENT_RAISE if self.permitted & self.inheritable & bit == 0 => return Err(Errno(EPERM)),
            PR_CAP_AMBIENT_RAISE => self.ambient |= bit,
            PR_CAP_AMBIENT_LOWER => self.ambient &= !bit,
            PR_CAP_AMBIENT_CLEAR_ALL => self.ambient = 0,
            _ => return Err(Errno(EINVAL)),
        }
        Ok(0)
    }
}

impl Caller {
    #[inline]
    pub(super) fn credentials(&self) -> &ProcessCredentials {
        &self.process.attributes.credentials
    }

    pub(super) fn credentials_mut(&mut self) -> &mut ProcessCredentials {
        &mut self.process.attributes.credentials
    }

    /// Returns what `SO_PEERCRED` reports of it.
    pub(super) fn as_peer(&self) -> libc::ucred {
        let FileOwner { user, group } = self.credentials().effective_ids();
        libc::ucred { pid: self.process.id(), uid: user, gid: group }
    }

    /// Whether it may send these ids as `SCM_CREDENTIALS`.
    pub(super) fn may_claim(&self, [process, user, group]: [u32; 3]) -> bool {
        let own = self.credentials();
        process as i32 == self.process.id()
            && (own.user.has(user) || own.can(CAP_SETUID))
            && (own.group.has(group) || own.can(CAP_SETGID))
    }

    fn put_ids(&mut self, ids: IdSet, places: [usize; 3]) -> CallResult {
        let mut pairs = places.into_iter().zip([ids.real, ids.effective, ids.saved]);
        pairs.try_for_each(|(to, id)| self.put_value(to, id)).map(|()| 0)
    }

    fn put_groups(&mut self, room: i32, to: usize) -> CallResult {
        let groups = Vec::from_iter(self.credentials().groups.iter().map(|id| id.to_ne_bytes()));
        if room != 0 && room < groups.len() as i32 {
            return Err(Errno(EINVAL));
        }
        if room != 0 && !groups.is_empty() {
            self.put(to, groups.as_flattened())?;
        }
        Ok(groups.len() as i64)
    }

    fn set_groups(&mut self, count: u32, from: usize) -> CallResult {
        if !self.credentials().can(CAP_SETGID) {
            return Err(Errno(EPERM));
        }
        if count > NGROUPS_MAX {
            return Err(Errno(EINVAL));
        }
        let groups = (0..count as usize).map(|index| self.get_u32(from + index * size_of::<u32>()));
        let mut groups = groups.collect::<CallResult<Vec<_>>>()?;
        if groups.contains(&KEEP_ID) {
            return Err(Errno(EINVAL));
        }
        groups.shared_sort();
        self.credentials_mut().groups = groups;
        Ok(0)
    }

    fn set_capabilities(&mut self, words: usize, from: usize) -> CallResult {
        let low: [u32; 3] = self.get(from)?;
        let high: [u32; 3] = if words > 1 { self.get(from + size_of_val(&low))? } else { [0; 3] };
        let [effective, permitted, inheritable] =
            [0, 1, 2].map(|set| (u64::from(high[set]) << 32 | u64::from(low[set])) & ALL_CAPABILITIES);
        let own = self.credentials_mut();
        let addable = if own.can(CAP_SETPCAP) { own.bounding } else { own.bounding & own.permitted };
        if inheritable & !(own.inheritable | addable) != 0
            || permitted & !own.permitted != 0
            || effective & !permitted != 0
        {
            return Err(Errno(EPERM));
        }
        own.effective = effective;
        own.permitted = permitted;
        own.inheritable = inheritable;
        own.ambient &= permitted & inheritable;
        Ok(0)
    }
}

impl ProcessFamily<'_> {
    /// Returns the process, and the number of words in each set. An unknown version is replaced with the newest.
    fn capability_header(&mut self, header: usize) -> CallResult<(i32, usize)> {
        let [version, process]: [u32; 2] = self.caller.get(header)?;
        if !CAPABILITY_VERSIONS.contains(&version) {
            return self.caller.put_value(header, CAPABILITY_VERSIONS[2]).and(Err(Errno(EINVAL)));
        }
        Ok((self.named_process(process as i32)?.own, if version == CAPABILITY_VERSIONS[0] { 1 } else { 2 }))
    }

    fn put_capabilities(&mut self, (process, words): (i32, usize), to: usize) -> CallResult {
        let own = self
            .attributes(process)
            .map_or_else(ProcessCredentials::of_supervisor, |own| own.credentials.clone());
        for word in 0..words {
            let sets = [own.effective, own.permitted, own.inheritable].map(|set| (set >> (32 * word)) as u32);
            self.caller.put_value(to + word * size_of_val(&sets), sets)?;
        }
        Ok(0)
    }
}
