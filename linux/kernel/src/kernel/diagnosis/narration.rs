//! Describes a call that has completed, as `strace` would, but only if it concerns a file or a connection.
#![expect(non_upper_case_globals, reason = "libc names the system calls so")]

use super::payloads::SEARCHED_BYTES;
use crate::kernel::base::{ObjectId, call_name};
use crate::kernel::descriptors::{IoBuffers, ObjectKind};
use crate::kernel::{Kernel, SystemCall, node_address, pseudo};
use libc::*;
use seedfast_sim::explanation::{ActionKind, ProgramAction};
use std::mem::offset_of;

/// Maximum number of bytes that are shown of text, and of other data.
const TEXT_BYTES: usize = 48;
const BINARY_BYTES: usize = 12;
/// The directories that runtimes read at each start, which explains nothing.
const SYSTEM_DIRECTORIES: [&str; 2] = ["/proc/", "/sys/"];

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
    fn transferred(&mut self, call: &SystemCall, count: usize) -> Option<Vec<u8>> {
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
        let (kind, verb, preposition) = match (is_socket, writes) {
            (true, true) => (ActionKind::Send, "send", "on"),
            (true, false) => (ActionKind::Receive, "receive", "on"),
            (false, true) => (ActionKind::FileChange, "write", "to"),
            (false, false) => (ActionKind::FileRead, "read", "of"),
        };
        let amount = match result {
            ..0 => String::new(),
            0 if !writes => " 0 bytes (the end)".to_owned(),
            1 => " 1 byte".to_owned(),
            count => format!(" {count} bytes"),
        };
        let detail = match call.number {
            SYS_pread64 | SYS_pwrite64 | SYS_preadv | SYS_pwritev => Some(format!(" at offset {offset}")),
            SYS_sendto => self.address_text(peer).map(|peer| format!(" to {peer}")),
            SYS_recvfrom if result >= 0 => self.address_text(peer).map(|peer| format!(" from {peer}")),
            _ => None,
        };
        (action.kind, action.object) = (kind, self.describe_object(id));
        action.text = format!("{verb}{amount} {preposition} {}{}", action.object, detail.unwrap_or_default());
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
        let ([a, b, c, d, ..], name) = (call.arguments, || call_name(call.number));
        let (kind, verb, object, detail) = match call.number {
            SYS_open | SYS_openat => {
                let (directory, path, flags) =
                    if call.number == SYS_open { (None, a, b) } else { (Some(a), b, c) };
                let path = self.path_text(directory, path)?;
                let known = [
                    (O_CREAT, ", create"),
                    (O_EXCL, ", exclusive"),
                    (O_TRUNC, ", truncate"),
                    (O_APPEND, ", append"),
                    (O_DSYNC, ", synced"),
                ];
                let set: String = known
                    .iter()
                    .filter(|(flag, _)| flags as i32 & flag != 0)
                    .map(|(_, word)| *word)
                    .collect();
                (if set.is_empty() { FileRead } else { FileChange }, "open".into(), path, set)
            }
            SYS_fsync | SYS_fdatasync | SYS_fallocate | SYS_sync_file_range | SYS_syncfs | SYS_flock => {
                (FileChange, name(), self.named(a)?, String::new())
            }
            SYS_ftruncate => (FileChange, "resize".into(), self.named(a)?, format!(" to {b} bytes")),
            SYS_truncate => (FileChange, "resize".into(), self.path_text(None, a)?, format!(" to {b} bytes")),
            SYS_copy_file_range => {
                (FileChange, "copy".into(), self.named(a)?, format!(" to {}", self.named(c)?))
            }
            SYS_msync => (FileChange, name(), "a mapping".into(), format!(", {b} bytes")),
            SYS_rename | SYS_link | SYS_symlink => {
                (FileChange, name(), self.path_text(None, a)?, format!(" to {}", self.path_text(None, b)?))
            }
            SYS_renameat | SYS_renameat2 | SYS_linkat => (
                FileChange,
                name(),
                self.path_text(Some(a), b)?,
                format!(" to {}", self.path_text(Some(c), d)?),
            ),
            SYS_unlink | SYS_mkdir | SYS_rmdir => {
                (FileChange, name(), self.path_text(None, a)?, String::new())
            }
            SYS_unlinkat | SYS_mkdirat => (FileChange, name(), self.path_text(Some(a), b)?, String::new()),
            SYS_listen | SYS_shutdown => (Connection, name(), self.named(a)?, String::new()),
            SYS_bind if result < 0 => {
                (Connection, name(), self.address_text(b).or(self.named(a))?, String::new())
            }
            SYS_connect => {
                (Connection, "connect to".into(), self.address_text(b).or(self.named(a))?, String::new())
            }
            SYS_accept | SYS_accept4 => (
                Connection,
                "accept".into(),
                self.named(usize::try_from(result).unwrap_or(a))?,
                String::new(),
            ),
            SYS_close => (Connection, name(), self.activity(thread).closing.take()?, String::new()),
            _ => return None,
        };
        let mut action = ProgramAction::default();
        (action.kind, action.text, action.object) = (kind, format!("{verb} {object}{detail}"), object);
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
        if action.has_failed {
            let why = if result == -i64::from(EAGAIN) {
                "its timeout expired".to_owned()
            } else {
                error_text(result)
            };
            action.text += &format!(" FAILS: {why}");
        }
        Some(action)
    }
}
