//! What a call of a socket can reach, and what it leaves to the rest of the kernel.

use crate::kernel::CallStop::{Ended, Wait};
use crate::kernel::base::ObjectId;
use crate::kernel::descriptors::ObjectTable;
use crate::kernel::network::NetworkStack;
use crate::kernel::unix::{SocketFile, UnixSocket};
use crate::kernel::{Awaited, CallResult, Caller, ClusterProgress, ClusterSettings, Kernel};
use seedfast_boundary::Outbox;
use seedfast_boundary::random::Random;

/// The parts of a node that a call of a socket, an arriving frame or a timer of the network needs.
pub(in crate::kernel) struct SocketCall<'a> {
    pub(in crate::kernel) network: &'a mut NetworkStack,
    pub(in crate::kernel) caller: &'a mut Caller,
    pub(in crate::kernel) objects: &'a mut ObjectTable,
    pub(in crate::kernel) cluster: &'a ClusterSettings,
    pub(in crate::kernel) progress: &'a ClusterProgress,
    pub(in crate::kernel) random: &'a mut Random,
    pub(in crate::kernel) out: &'a mut Outbox,
    pub(super) effects: Vec<SocketEffect>,
    /// The result of the [`SocketEffect::File`] of the previous attempt.
    file: Option<CallResult<SocketFile>>,
}

/// What a call needs of the files or another kind of object.
pub(super) enum SocketEffect {
    Release(ObjectId),
    Close(i32),
    /// The call continues when the file of a Unix socket has been found or created.
    File {
        path: Vec<u8>,
        creator: Option<ObjectId>,
    },
}

impl SocketCall<'_> {
    /// Removes a reference to an object before the call returns.
    pub(in crate::kernel) fn release_later(&mut self, id: ObjectId) {
        self.effects.push(SocketEffect::Release(id));
    }

    /// Finds or creates the file of a Unix socket. The first attempt stops here as if it had to wait, and the second,
    /// which follows at once, gets the file system's result as the inner one.
    pub(in crate::kernel) fn socket_file(
        &mut self,
        path: &[u8],
        creator: Option<ObjectId>,
    ) -> CallResult<CallResult<SocketFile>> {
        self.file.take().ok_or_else(|| {
            self.effects.push(SocketEffect::File { path: path.to_vec(), creator });
            Wait(Awaited::Disk)
        })
    }
}

impl Kernel {
    /// Lends the network for work that has no [`SocketEffect`]: frames, timers and queries.
    #[inline(always)]
    pub(in crate::kernel) fn sockets(&mut self) -> SocketCall<'_> {
        let Kernel { network, caller, objects, cluster, progress, random, out, .. } = self;
        SocketCall {
            network,
            caller,
            objects,
            cluster,
            progress,
            random,
            out,
            effects: Vec::new(),
            file: None,
        }
    }

    /// Attempts a call of a socket, and carries out its effects.
    #[inline(always)]
    pub(in crate::kernel) fn with_sockets(
        &mut self,
        attempt: impl Fn(&mut SocketCall<'_>) -> CallResult,
    ) -> CallResult {
        let mut file = None;
        loop {
            let mut call = SocketCall { file, ..self.sockets() };
            let result = attempt(&mut call);
            let effects = call.effects;
            if effects.capacity() == 0 {
                // It owns no memory, and its drop would be a call on the path of every message.
                std::mem::forget(effects);
                return result;
            }
            file = self.apply_socket_effects(effects);
            match file {
                None => return result,
                Some(Err(Ended)) => return Err(Ended),
                Some(_) => {}
            }
        }
    }

    /// Closes a Unix socket, and with it the objects that only its unread messages kept open.
    pub(in crate::kernel) fn close_unix(&mut self, id: ObjectId, socket: UnixSocket) {
        self.with_unix_sockets(|call| call.close_unix(id, socket));
    }

    /// Runs an operation that belongs to no call, and releases the objects that it has given up.
    pub(in crate::kernel) fn with_unix_sockets(&mut self, operation: impl FnOnce(&mut SocketCall<'_>)) {
        let mut call = self.sockets();
        operation(&mut call);
        let effects = call.effects;
        self.apply_socket_effects(effects);
    }

    /// Returns the file that the call has asked for, if any.
    #[cold]
    fn apply_socket_effects(&mut self, effects: Vec<SocketEffect>) -> Option<CallResult<SocketFile>> {
        let mut file = None;
        for effect in effects {
            match effect {
                SocketEffect::Release(id) => self.release(id),
                SocketEffect::Close(fd) => _ = self.close_descriptor(fd),
                SocketEffect::File { path, creator } => {
                    let inode = self.with_files(|call| match creator {
                        Some(id) => call.create_socket_file(id, &path),
                        None => call.find_socket_file(&path),
                    });
                    let numbers = inode.map(|inode| self.files.device_and_number(inode));
                    file = Some(numbers.map(|(device, number)| SocketFile { device, number }));
                }
            }
        }
        file
    }
}
