//! Serves a disk to the guest's kernel as a network block device.
//!
//! QEMU's own disks turn a forced write into a write and a flush of everything, which would hide a missing sync.

use crate::disk::{CachedDisk, PowerSupply};
use crate::image::installed;
use crate::machine::Guest;
use crate::{GuestResult, output};
use std::io::{self, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::Command;
use std::sync::{Arc, Mutex, MutexGuard};
use std::{fs, thread};

/// The capacity of a disk: three journals, and the file system's own.
const CAPACITY: u64 = 64 << 20;

// Numbers of the protocol.
const OPTION_GO: u32 = 7;
const READ: u16 = 0;
const WRITE: u16 = 1;
const FLUSH: u16 = 3;

/// A disk with a file system, and the thread that serves it.
pub(crate) struct ServedDisk {
    disk: Arc<Mutex<CachedDisk>>,
    mount_arguments: String,
    /// The thread of the last connection.
    server: Option<thread::JoinHandle<io::Result<()>>>,
}

impl ServedDisk {
    /// Creates a disk with an empty ext4. `directory` holds a temporary file.
    pub(crate) fn new(directory: &Path, has_journal: bool) -> GuestResult<Self> {
        // With checksums, Linux 6.1 refuses to mount a file system whose last commit block is torn (`docs/operating/server.md`).
        let options = "-q -F -b 4096 -N 64 -O ^metadata_csum,^metadata_csum_seed -E lazy_itable_init=0";
        // Each commit of the file system flushes the disk, and would do the work of a sync that the server omits.
        let (journal, mount) =
            if has_journal { ("has_journal", "commit=600") } else { ("^has_journal", "rw") };
        Self::formatted(directory, CAPACITY, "ext4", &format!("{options} -O {journal}"), mount)
    }

    /// Creates a disk with an empty file system of any kind, given the options of `mkfs` and of `mount`.
    pub(crate) fn formatted(
        directory: &Path,
        capacity: u64,
        kind: &str,
        options: &str,
        mount: &str,
    ) -> GuestResult<Self> {
        let (path, mount_arguments) = (directory.join("disk"), format!("-t {kind} -o {mount}"));
        fs::File::create(&path)?.set_len(capacity)?;
        output(Command::new(installed(&format!("mkfs.{kind}"))).args(options.split(' ')).arg(&path))?;
        let disk = CachedDisk::new(&fs::read(&path)?);
        fs::remove_file(path)?;
        Ok(ServedDisk { disk: Arc::new(Mutex::new(disk)), mount_arguments, server: None })
    }

    pub(crate) fn disk(&self) -> MutexGuard<'_, CachedDisk> {
        self.disk.lock().expect("the server does not panic")
    }

    /// Connects the disk to a guest, and mounts it at `/mnt/NUMBER`.
    pub(crate) fn mount(&mut self, guest: &mut Guest, number: usize) -> GuestResult {
        let (listener, disk, power) =
            (TcpListener::bind("127.0.0.1:0")?, self.disk.clone(), guest.power.clone());
        let port = listener.local_addr()?.port();
        let server = thread::spawn(move || serve(&listener.accept()?.0, &disk, &power));
        guest.run(&format!("nbd-client 10.0.2.2 {port} /dev/nbd{number} -N disk -b 512 >/dev/null"))?;
        self.server = Some(server);
        let arguments = &self.mount_arguments;
        guest
            .run(&format!("mkdir /mnt/{number} && mount {arguments} /dev/nbd{number} /mnt/{number}"))
            .map(drop)
    }

    /// Waits until the last request of a guest that has ended was handled.
    pub(crate) fn disconnect(&mut self) {
        // The connection always ends with an error, because no guest shuts down.
        let _ = self.server.take().map(|server| server.join().expect("the server does not panic"));
    }
}

fn read<const N: usize>(from: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    from.read_exact(&mut bytes).map(|()| bytes)
}

fn read_bytes(from: &mut impl Read, length: u32) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; length as usize];
    from.read_exact(&mut bytes).map(|()| bytes)
}

/// Performs the handshake that the protocol calls "fixed newstyle".
fn negotiate(mut stream: &TcpStream, capacity: u64, has_forced_writes: bool) -> io::Result<()> {
    stream.write_all(b"NBDMAGICIHAVEOPT\0\x03")?;
    read::<4>(&mut stream)?;
    loop {
        let (_magic, option, length) = (read::<8>(&mut stream)?, read(&mut stream)?, read(&mut stream)?);
        read_bytes(&mut stream, u32::from_be_bytes(length))?;
        let mut reply = |kind: u32, data: &[u8]| {
            let (magic, length) = (0x3_e889_0455_65a9_u64.to_be_bytes(), (data.len() as u32).to_be_bytes());
            stream.write_all(&[&magic[..], &option, &kind.to_be_bytes(), &length, data].concat())
        };
        if u32::from_be_bytes(option) == OPTION_GO {
            // The flags are valid, the disk has a cache that can be flushed, and perhaps forced writes.
            let flags = 1 | 4 | u8::from(has_forced_writes) << 3;
            reply(3, &[&[0, 0][..], &capacity.to_be_bytes(), &[0, flags]].concat())?;
            return reply(1, &[]);
        }
        reply(0x8000_0001, &[])?;
    }
}

fn serve(mut stream: &TcpStream, disk: &Mutex<CachedDisk>, power: &PowerSupply) -> io::Result<()> {
    let disk = || disk.lock().expect("no user of the disk panics");
    stream.set_nodelay(true)?;
    let has_forced_writes = disk().has_forced_writes;
    let capacity = disk().contents().len() as u64;
    negotiate(stream, capacity, has_forced_writes)?;
    let from = &mut BufReader::new(stream);
    loop {
        let (_magic, flags, kind) =
            (read::<4>(from)?, u16::from_be_bytes(read(from)?), u16::from_be_bytes(read(from)?));
        let (handle, at, length) =
            (read::<8>(from)?, u64::from_be_bytes(read(from)?), u32::from_be_bytes(read(from)?));
        let mut reply = [&0x6744_6698_u32.to_be_bytes()[..], &[0; 4], &handle].concat();
        let done = match kind {
            READ => power
                .check()
                .map(|()| reply.extend_from_slice(&disk().contents()[at as usize..][..length as usize])),
            WRITE => read_bytes(from, length).map(|bytes| disk().write(power, at, &bytes, flags & 1 == 1))?,
            FLUSH => disk().flush(power),
            _ => return Ok(()),
        };
        // Without power the disk is silent. If it closed the connection, the guest would see errors and act on them.
        if done.is_ok() {
            stream.write_all(&reply)?;
        }
    }
}
