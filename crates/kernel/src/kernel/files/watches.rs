//! Reports what happens to files and directories. Source: `inotify(7)`.

use super::paths::PathTarget;
use super::shared::{is_shared, without_mount};
use super::{FileCall, InodeId, NodeFiles, file_calls};
use crate::kernel::CallResult;
use crate::kernel::CallStop::Errno;
use crate::kernel::base::arguments::{Address, Fd, Signed, flags};
use crate::kernel::base::{ObjectId, READABLE};
use crate::kernel::descriptors::ObjectKind;
use crate::kernel::progress::volumes::{SharedFileEvent, VolumeMessage};
use libc::*;
use seedfast_sim::BTreeMap;
use std::collections::VecDeque;

/// The default of `fs.inotify.max_queued_events`.
const MOST_EVENTS: usize = 16_384;

flags! {
    struct WatcherFlags { modelled: [IN_CLOEXEC, IN_NONBLOCK], otherwise: EINVAL }
    struct WatchMask {
        modelled: [IN_ALL_EVENTS, IN_DONT_FOLLOW, IN_EXCL_UNLINK, IN_MASK_ADD, IN_MASK_CREATE, IN_ONESHOT, IN_ONLYDIR],
        ignored: [IN_IGNORED | IN_ISDIR | IN_Q_OVERFLOW | IN_UNMOUNT => "they need no request"],
        otherwise: EINVAL,
    }
}

file_calls! { |call|
    SYS_inotify_init() => call.open_watcher(WatcherFlags::default());
    SYS_inotify_init1(flags: WatcherFlags) => call.open_watcher(flags);
    /// A file with several names is always reported under the same one.
    SYS_inotify_add_watch(fd: Fd, path: Address, mask: WatchMask) => call.add_watch(call.caller.object_id(fd)?, path, mask.0);
    SYS_inotify_rm_watch(fd: Fd, number: Signed) => call.remove_watch(call.caller.object_id(fd)?, number);
}

#[derive(Clone, Copy)]
struct InodeWatch {
    number: i32,
    mask: u32,
}

#[derive(Clone, Copy, Default)]
struct WatchEvent<'a> {
    mask: u32,
    /// Connects the two events of a rename.
    cookie: u32,
    /// The entry of a watched directory, or nothing for the watched inode itself.
    name: &'a [u8],
    /// Whether the file no longer has that name.
    is_unlinked: bool,
}

impl WatchEvent<'_> {
    fn of(mask: u32) -> Self {
        WatchEvent { mask, ..Self::default() }
    }

    /// Returns its `inotify_event` with the padded name.
    fn encode(self, watch: i32) -> Vec<u8> {
        let terminated = self.name.len() + usize::from(!self.name.is_empty());
        let padded = terminated.next_multiple_of(size_of::<inotify_event>());
        let header = [watch as u32, self.mask, self.cookie, padded as u32].map(u32::to_ne_bytes);
        let mut bytes = [header.as_flattened(), self.name].concat();
        bytes.resize(size_of::<inotify_event>() + padded, 0);
        bytes
    }
}

/// The instances of inotify that a program has open.
#[derive(Default)]
pub(super) struct WatcherList {
    objects: Vec<ObjectId>,
    last_cookie: u32,
}

/// An instance of inotify.
#[derive(Default)]
pub(in crate::kernel) struct FileWatcher {
    watches: BTreeMap<InodeId, InodeWatch>,
    last_number: i32,
    events: VecDeque<Vec<u8>>,
}

impl FileWatcher {
    pub(in crate::kernel) fn has_events(&self) -> bool {
        !self.events.is_empty()
    }

    pub(in crate::kernel) fn unread(&self) -> usize {
        self.events.iter().map(Vec::len).sum()
    }

    /// Removes and returns the events that fit into `room` bytes.
    pub(in crate::kernel) fn take(&mut self, room: usize) -> CallResult<Vec<u8>> {
        let mut bytes = Vec::new();
        while let Some(event) = self.events.pop_front_if(|event| bytes.len() + event.len() <= room) {
            bytes.extend(event);
        }
        if bytes.is_empty() { Err(Errno(if self.has_events() { EINVAL } else { EAGAIN })) } else { Ok(bytes) }
    }

    fn push(&mut self, watch: i32, event: WatchEvent<'_>) {
        let is_full = self.events.len() >= MOST_EVENTS;
        let bytes = if is_full { WatchEvent::of(IN_Q_OVERFLOW).encode(-1) } else { event.encode(watch) };
        if self.events.back() != Some(&bytes) {
            self.events.push_back(bytes);
        }
    }

    fn end_watch(&mut self, inode: InodeId) {
        if let Some(watch) = self.watches.remove(&inode) {
            self.push(watch.number, WatchEvent::of(IN_IGNORED));
        }
    }

    /// Returns whether an event was queued.
    fn report(&mut self, inode: InodeId, event: WatchEvent<'_>) -> bool {
        let Some(&InodeWatch { number, mask }) = self.watches.get(&inode) else { return false };
        let is_excluded = event.is_unlinked && mask & IN_EXCL_UNLINK != 0;
        let is_wanted = mask & event.mask & IN_ALL_EVENTS != 0 && !is_excluded;
        let is_last = event.mask == IN_DELETE_SELF || (is_wanted && mask & IN_ONESHOT != 0);
        if is_wanted {
            self.push(number, event);
        }
        if is_last {
            self.end_watch(inode);
        }
        is_wanted || is_last
    }
}

impl NodeFiles {
    pub(in crate::kernel) fn close_watcher(&mut self, id: ObjectId) {
        self.program.watchers.objects.retain(|own| *own != id);
    }

    #[inline]
    fn has_watchers(&self) -> bool {
        !self.program.watchers.objects.is_empty() || !self.shared.state.watches.is_empty()
    }

    fn event_about(&self, inode: InodeId, mask: u32) -> WatchEvent<'static> {
        WatchEvent::of(if self.is_directory(inode) { mask | IN_ISDIR } else { mask })
    }
}

impl FileCall<'_> {
    fn open_watcher(&mut self, flags: WatcherFlags) -> CallResult {
        let id = self.objects.next_id();
        let fd = self.objects.open(self.caller, ObjectKind::Watcher(Box::default()), flags.bits())?;
        self.objects.get(id)?.flags = O_RDONLY;
        self.files.program.watchers.objects.push(id);
        Ok(fd)
    }

    fn watcher(&mut self, id: ObjectId) -> CallResult<&mut FileWatcher> {
        match &mut self.objects.get(id)?.kind {
            ObjectKind::Watcher(watcher) => Ok(watcher),
            _ => Err(Errno(EINVAL)),
        }
    }

    fn add_watch(&mut self, id: ObjectId, path: usize, mask: u32) -> CallResult {
        let has = |flag| mask & flag != 0;
        if mask == 0 || (has(IN_MASK_ADD) && has(IN_MASK_CREATE)) {
            return Err(Errno(EINVAL));
        }
        let following = if has(IN_DONT_FOLLOW) { AT_SYMLINK_NOFOLLOW } else { 0 };
        let inode = self.find((AT_FDCWD, path), following)?.inode().ok_or(Errno(EACCES))?;
        if has(IN_ONLYDIR) && !self.files.is_directory(inode) {
            return Err(Errno(ENOTDIR));
        }
        self.files.inode(inode).check_access(self.caller.credentials(), R_OK)?;
        let inode = without_mount(inode);
        if is_shared(inode) {
            *self
                .files
                .shared
                .state
                .watches
                .entry((inode, self.node.setup.node))
                .or_insert(IN_DELETE_SELF) |= mask;
        }
        let FileWatcher { watches, last_number, .. } = self.watcher(id)?;
        if has(IN_MASK_CREATE) && watches.contains_key(&inode) {
            return Err(Errno(EEXIST));
        }
        let watch = watches.entry(inode).or_insert_with(|| {
            *last_number += 1;
            InodeWatch { number: *last_number, mask }
        });
        watch.mask = if has(IN_MASK_ADD) { watch.mask | mask } else { mask };
        Ok(watch.number.into())
    }

    fn remove_watch(&mut self, id: ObjectId, number: i32) -> CallResult {
        let watcher = self.watcher(id)?;
        let (&inode, _) =
            watcher.watches.iter().find(|(_, watch)| watch.number == number).ok_or(Errno(EINVAL))?;
        watcher.end_watch(inode);
        self.objects.wake(id, READABLE);
        Ok(0)
    }

    fn post_event(&mut self, watched: InodeId, event: WatchEvent<'_>) {
        let watched = without_mount(watched);
        let own = self.node.setup.node;
        let WatchEvent { mask, cookie, name, is_unlinked } = event;
        for (&(_, node), wanted) in self.files.shared.state.watches.range((watched, 0)..=(watched, u8::MAX)) {
            if node != own && wanted & mask & IN_ALL_EVENTS != 0 {
                // Each node counts its own renames.
                let cookie = if cookie == 0 { 0 } else { cookie ^ (u32::from(own) + 1) << 24 };
                let event = SharedFileEvent { watched, mask, cookie, name: name.to_vec(), is_unlinked };
                self.progress.volumes.borrow_mut().send(own, node, VolumeMessage::FileEvent(event));
            }
        }
        self.queue_event(watched, event);
    }

    pub(in crate::kernel) fn receive_file_event(&mut self, event: &SharedFileEvent) {
        let SharedFileEvent { watched, mask, cookie, ref name, is_unlinked } = *event;
        self.queue_event(watched, WatchEvent { mask, cookie, name, is_unlinked });
    }

    fn queue_event(&mut self, watched: InodeId, event: WatchEvent<'_>) {
        for id in self.files.program.watchers.objects.clone() {
            if self.watcher(id).is_ok_and(|watcher| watcher.report(watched, event)) {
                self.objects.wake(id, READABLE);
            }
        }
    }

    /// Reports a use of an inode to the watches of its directory, and to its own.
    pub(super) fn notify_use(&mut self, inode: InodeId, mask: u32) {
        if !self.files.has_watchers() {
            return;
        }
        let event =
            WatchEvent { is_unlinked: self.files.is_removed(inode), ..self.files.event_about(inode, mask) };
        if let Some((directory, name)) = self.files.last_entry(inode).as_deref().cloned() {
            self.post_event(directory, WatchEvent { name: &name, ..event });
        }
        self.post_event(inode, event);
    }

    /// Reports the end of an object that was opened with `flags`, before its inode is released.
    pub(super) fn notify_close(&mut self, id: ObjectId, flags: i32) {
        if self.files.has_watchers()
            && flags & O_PATH == 0
            && let Some(inode) = self.files.inode_of_object(id)
        {
            self.notify_use(
                inode,
                if flags & O_ACCMODE == O_RDONLY { IN_CLOSE_NOWRITE } else { IN_CLOSE_WRITE },
            );
        }
    }

    pub(super) fn notify_if_deleted(&mut self, inode: InodeId) {
        if self.files.has_watchers() && self.files.inode(inode).opens == 0 && self.files.is_removed(inode) {
            self.post_event(inode, WatchEvent::of(IN_DELETE_SELF));
        }
    }

    /// Reports entries that have changed together. Each target still has its former inode.
    pub(super) fn notify_entries(&mut self, entries: &[(&PathTarget, Option<InodeId>)]) {
        match *entries {
            _ if !self.files.has_watchers() => {}
            [(target, new)] => {
                let Some(inode) = new.or(target.inode) else { return };
                if !self.files.is_directory(inode) {
                    // Its number of links has changed.
                    self.post_event(inode, WatchEvent::of(IN_ATTRIB));
                }
                self.notify_if_deleted(inode);
                let event = self.files.event_about(inode, if new.is_some() { IN_CREATE } else { IN_DELETE });
                self.post_event(target.directory, WatchEvent { name: &target.name, ..event });
            }
            [(from, None), (to, _)] => self.notify_move(from, to, to.inode),
            [(first, Some(_)), (second, _)] => {
                self.notify_move(first, second, None);
                self.notify_move(second, first, None);
            }
            _ => unreachable!("a call changes one entry or two"),
        }
    }

    fn notify_move(&mut self, from: &PathTarget, to: &PathTarget, replaced: Option<InodeId>) {
        let Some(inode) = from.inode else { return };
        self.files.program.watchers.last_cookie += 1;
        let cookie = self.files.program.watchers.last_cookie;
        for (target, mask) in [(from, IN_MOVED_FROM), (to, IN_MOVED_TO)] {
            self.post_event(
                target.directory,
                WatchEvent { name: &target.name, cookie, ..self.files.event_about(inode, mask) },
            );
        }
        if let Some(replaced) = replaced {
            self.post_event(replaced, self.files.event_about(replaced, IN_ATTRIB));
        }
        self.post_event(inode, WatchEvent::of(IN_MOVE_SELF));
        if let Some(replaced) = replaced {
            self.notify_if_deleted(replaced);
        }
    }
}
