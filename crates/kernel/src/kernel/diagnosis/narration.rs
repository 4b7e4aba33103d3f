//! Describes a call that has completed, as `strace` would, but only if it concerns a file or a connection.
#![expect(non_upper_case_globals, reason = "libc names the system calls so")]

use super::payloads::SEARCHED_BYTES;
use crate::kernel::base::{ObjectId, call_name};
use crate::kernel::descriptors::{IoBuffers, ObjectKind};
use crate::kernel::{Kernel, SystemCall, node_address, pseudo};
use libc::*;
use seedfast_sim::explanation::{ActionKind, ActionVerb, ProgramAction};
use std::mem::offset_of;

/// Maximum number of bytes that are shown of text, and of other data.
const TEXT_BYTES: usize = 48;
const BINARY_BYTES: usize = 12;
/// The directories that runtimes read at each start, which explains nothing.
const SYSTEM_DIRECTORIES: [&str; 2] = ["/proc/", "/sys/"];

/// The flags of `open` that announce a change of the file.
const OPEN_OPTIONS: [(i32, &str); 5] = [
    (O_CREAT, "create"),
    (O_EXCL, "exclusive"),
    (O_TRUNC, "truncate"),
    (O_APPEND, "append"),
    (O_DSYNC, "synced"),
];

/// Returns whether a call writes (`true`) or reads data of its descriptor.
pub(super) fn direction(call: &SystemCall) -> Option<bool> {
    match call.number {
        SYS_write | SYS_writev | SYS_pwrite64 | SYS_pwritev | SYS_pwritev2 | SYS_sendto | SYS_sendmsg => {
            Some(true)
        }
        SYS_read | SYS_readv | SYS_pread64 | SYS_preadv | SYS_preadv2 | SYS_recvfrom | SYS_recvmsg => {
            Some(false)
        }
        _ => None,
    }
}

/// Quotes the beginning of `length` bytes, of which `bytes` are the first.
fn quoted(bytes: &[u8], length: usize) -> String {
    let is_text = bytes.iter().all(|byte| byte.is_ascii_graphic() || byte.is_ascii_whitespace());
    let shown = if is_text { bytes } else { &bytes[..bytes.len().min(BINARY_BYTES)] };
    format!("\"{}\"{}", shown.escape_ascii(), if shown.len() < length { ".." } else { "" })
}

pub fn error_text(result: i64) -> String {
    let text = std::io::Error::from_raw_os_error(-result as i32).to_string();
    text.split(" (os error").next().unwrap_or_default().to_owned()
}

impl Kernel {
    /// Returns the file or the socket behind a descriptor, and whether it is a socket.
    pub(super) fn file_or_socket(&self, fd: usize) -> Option<(ObjectId, bool)> {
        let id = self.caller.path_object_id(fd as i32).ok()?;
        let kind = &self.objects.peek(id)?.kind;
        (kind.is_socket() || matches!(kind, ObjectKind::File(_))).then_some((id, kind.is_socket()))
    }

    fn named(&self, fd: usize) -> Option<String> {
        self.file_or_socket(fd).map(|(id, _)| self.describe_object(id))
    }

    pub(super) fn about_to_close(&self, call: &SystemCall) -> Option<String> {
        let (id, _) = self.file_or_socket(call.arguments[0]).filter(|_| call.number == SYS_close)?;
        self.network.connection_ends(&self.objects, id).map(|_| self.describe_object(id))
    }

    /// Returns the name of a call and its object: `read of /data/wal`.
    pub(super) fn call_label(&self, call: &SystemCall) -> String {
        let name = match (call.number, direction(call)) {
            (_, Some(true)) => "write to".to_owned(),
            (_, Some(false)) => "read of".to_owned(),
            (
                SYS_accept | SYS_accept4 | SYS_connect | SYS_fsync | SYS_fdatasync | SYS_flock | SYS_fcntl,
                _,
            ) => {
                format!("{} on", call_name(call.number))
            }
            (SYS_nanosleep | SYS_clock_nanosleep, _) => return "sleep".to_owned(),
            (pseudo::JOIN, _) => return "join".to_owned(),
            (number, _) => return call_name(number),
        };
        let id = self.caller.path_object_id(call.arguments[0] as i32).unwrap_or(ObjectId::MAX);
        format!("{name} {}", self.describe_object(id))
    }

    fn path_text(&mut self, directory: Option<usize>, address: usize) -> Option<String> {
        let path = String::from_utf8_lossy(&self.caller.string(address).ok()?).into_owned();
        let base = directory.filter(|_| !path.starts_with('/')).and_then(|fd| self.named(fd));
        Some(base.map_or_else(|| path.clone(), |base| format!("{base}/{path}")))
    }

    /// Returns `host:port` for an address of IPv4.
    fn address_text(&mut self, address: usize) -> Option<String> {
        let [family, _, high, low, ip @ ..] = self.caller.get::<[u8; 8]>(address).ok()?;
        let ip = std::net::Ipv4Addr::from(ip);
        let host = self.cluster.names.iter().zip(0..).find(|(_, node)| node_address(*node) == ip);
        let host = host.map_or_else(|| ip.to_string(), |(name, _)| name.clone());
        (i32::from(family) == AF_INET).then(|| format!("{host}:{}", u16::from_be_bytes([high, low])))
    }

    /// Returns the first `count` bytes that a call transferred.
    pub(super) fn transferred(&mut self, call: &SystemCall, count: usize) -> Option<Vec<u8>> {
        let [_, address, length, ..] = call.arguments;
        let buffers = match call.number {
            SYS_read | SYS_write | SYS_pread64 | SYS_pwrite64 | SYS_sendto | SYS_recvfrom => {
                IoBuffers::One(address, length)
            }
            SYS_sendmsg | SYS_recvmsg => {
                let mut field = |offset| self.caller.get_word(address.checked_add(offset)?).ok();
                IoBuffers::vector(field(offset_of!(msghdr, msg_iov))?, field(offset_of!(msghdr, msg_iovlen))?)
            }
            _ => IoBuffers::vector(address, length),
        };
        let mut bytes = Vec::new();
        for index in 0..buffers.count() {
            let (address, length) = self.caller.buffer(buffers, index).ok()?;
            bytes.extend_from_slice(self.caller.bytes(address, length.min(count - bytes.len())).ok()?);
        }
        Some(bytes)
    }

    fn describe_transfer(&mut self, call: &SystemCall, result: i64, writes: bool) -> Option<ProgramAction> {
        let [fd, _, _, offset, peer, _] = call.arguments;
        let ((id, is_socket), mut action) = (self.file_or_socket(fd)?, ProgramAction::default());
        let details = &mut action.details;
        (action.kind, action.verb, details.call) = match (is_socket, writes) {
            (true, true) => (ActionKind::Send, ActionVerb::Write, "send".into()),
            (true, false) => (ActionKind::Receive, ActionVerb::Read, "receive".into()),
            (false, true) => (ActionKind::FileChange, ActionVerb::Write, "write".into()),
            (false, false) => (ActionKind::FileRead, ActionVerb::Read, "read".into()),
        };
        details.bytes = result.try_into().ok();
        match call.number {
            SYS_pread64 | SYS_pwrite64 | SYS_preadv | SYS_pwritev => details.offset = Some(offset as u64),
            SYS_sendto | SYS_recvfrom if writes || result >= 0 => {
                details.target.extend(self.address_text(peer))
            }
            _ => {}
        }
        action.object = self.describe_object(id);
        if result > 0 && !self.files.is_private(id) {
            let inode = self.followed_inode(id, writes);
            let most = if inode.is_some() { SEARCHED_BYTES } else { TEXT_BYTES };
            let bytes = self.transferred(call, most.min(result as usize)).unwrap_or_default();
            action.data = quoted(&bytes[..bytes.len().min(TEXT_BYTES)], result as usize);
            if let Some(inode) = inode {
                action.contents = self.diagnosis().written.text_of(inode, &bytes, writes);
            }
        }
        Some(action)
    }

    fn describe_other(&mut self, thread: usize, call: &SystemCall, result: i64) -> Option<ProgramAction> {
        use ActionKind::{Connection, FileChange, FileRead};
        use ActionVerb::{Connect, Open, Other, Rename, Shutdown, Sync};
        let [a, b, c, d, ..] = call.arguments;
        let mut action = ProgramAction::default();
        let details = &mut action.details;
        (action.kind, action.verb, action.object) = match call.number {
            SYS_open | SYS_openat => {
                let (directory, path, flags) =
                    if call.number == SYS_open { (None, a, b as i32) } else { (Some(a), b, c as i32) };
                let set = OPEN_OPTIONS.iter().filter(|(flag, _)| flags & flag != 0);
                details.options.extend(set.map(|(_, option)| (*option).to_owned()));
                let kind = if details.options.is_empty() { FileRead } else { FileChange };
                (kind, if flags & O_TRUNC == 0 { Open } else { Other }, self.path_text(directory, path)?)
            }
            SYS_fsync | SYS_fdatasync => (FileChange, Sync, self.named(a)?),
            SYS_fallocate | SYS_sync_file_range | SYS_syncfs | SYS_flock | SYS_ftruncate
            | SYS_copy_file_range => (FileChange, Other, self.named(a)?),
            SYS_msync => (FileChange, Other, "a mapping".into()),
            SYS_rename => (FileChange, Rename, self.path_text(None, a)?),
            SYS_renameat | SYS_renameat2 => (FileChange, Rename, self.path_text(Some(a), b)?),
            SYS_truncate | SYS_link | SYS_symlink | SYS_unlink | SYS_mkdir | SYS_rmdir => {
                (FileChange, Other, self.path_text(None, a)?)
            }
            SYS_linkat | SYS_unlinkat | SYS_mkdirat => (FileChange, Other, self.path_text(Some(a), b)?),
            SYS_listen => (Connection, Other, self.named(a)?),
            SYS_shutdown => (Connection, Shutdown, self.named(a)?),
            SYS_bind if result < 0 => (Connection, Other, self.address_text(b).or(self.named(a))?),
            SYS_connect => (Connection, Connect, self.address_text(b).or(self.named(a))?),
            SYS_accept | SYS_accept4 => (Connection, Other, self.named(result.try_into().unwrap_or(a))?),
            SYS_close => (Connection, Other, self.activity(thread).closing.take()?),
            _ => return None,
        };
        match call.number {
            SYS_truncate | SYS_ftruncate => details.bytes = Some(b as u64),
            SYS_msync => details.options.push(format!("{b} bytes")),
            SYS_copy_file_range => details.target = self.named(c)?,
            SYS_rename | SYS_link | SYS_symlink => details.target = self.path_text(None, b)?,
            SYS_renameat | SYS_renameat2 | SYS_linkat => details.target = self.path_text(Some(c), d)?,
            _ => {}
        }
        details.call = match call.number {
            SYS_openat => "open".into(),
            SYS_accept4 => "accept".into(),
            SYS_truncate | SYS_ftruncate => "resize".into(),
            SYS_copy_file_range => "copy".into(),
            number => call_name(number),
        };
        Some(action)
    }

    pub(super) fn describe_call(
        &mut self,
        thread: usize,
        call: &SystemCall,
        result: i64,
    ) -> Option<ProgramAction> {
        // The memory of such a call cannot be read, and a result below all errors makes the thread run a handler.
        if result == -i64::from(EFAULT) || result < -i64::from(EHWPOISON) {
            return None;
        }
        let mut action = match direction(call) {
            Some(writes) => self.describe_transfer(call, result, writes),
            None => self.describe_other(thread, call, result),
        }?;
        if SYSTEM_DIRECTORIES.iter().any(|directory| action.object.starts_with(directory)) {
            return None;
        }
        action.has_failed = result < 0 && result != -i64::from(EINPROGRESS);
        action.details.errno = action.has_failed.then_some(-result as i32);
        action.details.has_timed_out = result == -i64::from(EAGAIN);
        Some(action)
    }
}
