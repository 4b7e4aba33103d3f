//! Connects the files and the Unix sockets of a node to those of the nodes with which it shares volumes.

use super::progress::volumes::VolumeMessage;
use super::settings::container::MountSource;
use super::{Awaited, Kernel, SharedVolumes};

impl Kernel {
    /// Gives a new kernel the volumes of its run, if it mounts any.
    pub fn with_volumes(mut self, volumes: &SharedVolumes) -> Self {
        if self.setup.container.mounts.iter().any(|mount| matches!(mount.source, MountSource::Shared(_))) {
            self.files.join_volumes(volumes.clone());
        }
        self
    }

    pub fn has_shared_volumes(&self) -> bool {
        self.files.has_shared_volumes()
    }

    /// Returns a file with data of this node that a power loss has spared, because its volume is on no disk.
    pub fn spared_file(&self) -> Option<&str> {
        self.files.remains.spared_file.as_deref()
    }

    /// Handles the messages of other nodes, at the beginning of a turn.
    pub(super) fn receive_volume_mail(&mut self) {
        let messages = self.progress.volumes.borrow_mut().receive(self.setup.node);
        for (from, message) in messages {
            match message {
                VolumeMessage::Unlocked => self.objects.notify(Awaited::FileLock),
                VolumeMessage::FileEvent(event) => self.with_files(|call| call.receive_file_event(&event)),
                VolumeMessage::Socket(number, message) => {
                    self.with_unix_sockets(|call| call.receive_on_bridge(from, number, message));
                }
                VolumeMessage::Ended => self.with_unix_sockets(|call| call.close_bridges_to(from)),
            }
        }
    }

    /// Sends what a program that ends has written to the Unix sockets of other nodes, and closes those connections.
    pub(super) fn end_bridges(&mut self) {
        if self.has_shared_volumes() {
            self.with_unix_sockets(|call| call.forward_on_bridges(true));
            self.progress.volumes.borrow_mut().end_program(self.setup.node);
        }
    }

    /// Releases the files, locks and sockets of a node that has crashed. Other nodes cannot wait for its next boot.
    pub fn leave_volumes(&mut self) {
        if self.has_shared_volumes() {
            self.with_files(|call| call.release_files());
            self.end_bridges();
        }
    }
}
