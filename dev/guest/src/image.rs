//! Builds the initial file system of a guest: programs of this machine with their libraries, and kernel modules.

use crate::packages::{entry, kernel};
use crate::{GuestResult, GuestStop, output, text};
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const DIRECTORY: u32 = 0o040_755;
const EXECUTABLE: u32 = 0o100_755;
/// The end of a signed module. The length of the signature is in the four bytes before it.
const SIGNED: &[u8] = b"~Module signature appended~\n";
/// What every guest loads. The checksums are needed without being declared as dependencies.
const MODULES: [&str; 6] = ["crc32_generic", "crc32c_generic", "virtio_pci", "virtio_net", "ext4", "nbd"];

pub(crate) struct GuestImage {
    /// The mode and the contents of each path.
    files: BTreeMap<PathBuf, (u32, Vec<u8>)>,
    /// The files of the modules that were not added yet, by name.
    modules: BTreeMap<String, PathBuf>,
}

fn list_modules(directory: &Path, into: &mut BTreeMap<String, PathBuf>) -> GuestResult {
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        match entry.file_name().to_string_lossy().split_once(".ko") {
            Some((name, _)) => drop(into.insert(name.replace('-', "_"), entry.path())),
            None if entry.file_type()?.is_dir() => list_modules(&entry.path(), into)?,
            None => {}
        }
    }
    Ok(())
}

impl GuestImage {
    /// Creates the image with a shell, the network, ext4 on network block devices, and `server` as `kv`.
    pub(crate) fn new(directory: &Path, server: &Path) -> GuestResult<Self> {
        Self::with_program(directory, "/bin/kv", server)
    }

    /// Creates the same image with another program, under the path `to`.
    pub(crate) fn with_program(directory: &Path, to: &str, program: &Path) -> GuestResult<Self> {
        let mut image = GuestImage { files: BTreeMap::new(), modules: BTreeMap::new() };
        let all = ["lib/modules", "usr/lib/modules"].map(|place| kernel(directory).join(place));
        list_modules(
            &entry(all.iter().find(|place| place.exists()).unwrap_or(&all[0]), "")?,
            &mut image.modules,
        )?;
        for name in ["/proc", "/sys", "/dev", "/tmp", "/mnt", "/sbin"] {
            image.put(name.into(), DIRECTORY, Vec::new());
        }
        image.put("/init".into(), EXECUTABLE, include_bytes!("init.sh").to_vec());
        image.programs(&["busybox", "nbd-client"])?;
        image.program(to, program)?;
        image.modules(&MODULES)?;
        Ok(image)
    }

    fn put(&mut self, path: PathBuf, mode: u32, contents: Vec<u8>) {
        for parent in path.ancestors().skip(1) {
            self.files.insert(parent.into(), (DIRECTORY, Vec::new()));
        }
        self.files.insert(path, (mode, contents));
    }

    /// Adds a file of this machine under the path `to`, and the libraries that it needs.
    pub(crate) fn program(&mut self, to: impl Into<PathBuf>, from: &Path) -> GuestResult {
        let read = |path: &Path| {
            fs::read(path).map_err(|why| GuestStop::Cannot(format!("{}: {why}", path.display())))
        };
        self.put(to.into(), EXECUTABLE, read(from)?);
        // `ldd` fails for a file that needs no library.
        let libraries = text(Command::new("ldd").arg(from)).unwrap_or_default();
        for library in libraries.split_whitespace().filter(|word| word.starts_with('/')) {
            self.put(library.into(), EXECUTABLE, read(Path::new(library))?);
        }
        Ok(())
    }

    /// Adds installed programs to `/bin`.
    pub(crate) fn programs(&mut self, names: &[&str]) -> GuestResult {
        names.iter().try_for_each(|name| self.program(format!("/bin/{name}"), &installed(name)))
    }

    /// Adds modules, each after those that it depends on. Names that have no file are part of the kernel.
    pub(crate) fn modules(&mut self, names: &[&str]) -> GuestResult {
        for name in names {
            let Some(path) = self.modules.remove(&name.replace('-', "_")) else { continue };
            let mut bytes = match path.extension().is_some_and(|extension| extension == "xz") {
                true => output(Command::new("xz").args(["--decompress", "--stdout"]).arg(&path))?,
                false => fs::read(&path)?,
            };
            // Verifying the signatures would take a third of the boot.
            if let Some((rest, length)) = bytes.strip_suffix(SIGNED).and_then(<[u8]>::split_last_chunk) {
                bytes.truncate(rest.len() - 8 - u32::from_be_bytes(*length) as usize);
            }
            let depends = bytes.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(b"depends="));
            self.modules(
                &String::from_utf8_lossy(depends.unwrap_or_default()).split(',').collect::<Vec<_>>(),
            )?;
            self.put(format!("/modules/{:03}-{name}", self.files.len()).into(), EXECUTABLE, bytes);
        }
        Ok(())
    }

    /// Writes the image as an archive in the format `newc` of cpio.
    pub(crate) fn write(&self, to: &Path) -> GuestResult {
        let (mut archive, trailer) = (Vec::new(), (PathBuf::from("TRAILER!!!"), (0, Vec::new())));
        for ((path, (mode, contents)), inode) in self.files.iter().chain([(&trailer.0, &trailer.1)]).zip(1..)
        {
            let name = format!("{}\0", path.display());
            let fields = [inode, *mode, 0, 0, 1, 0, contents.len() as u32, 0, 0, 0, 0, name.len() as u32, 0];
            let header = format!("070701{}{name}", fields.map(|field| format!("{field:08X}")).concat());
            for part in [header.as_bytes(), contents] {
                archive.extend_from_slice(part);
                archive.resize(archive.len().next_multiple_of(4), 0);
            }
        }
        Ok(fs::write(to, archive)?)
    }
}

/// Returns the path of a program of the distribution, which need not be on the `PATH` of a user.
pub(crate) fn installed(name: &str) -> PathBuf {
    let places = ["/usr/bin", "/usr/sbin", "/bin", "/sbin"].map(|directory| Path::new(directory).join(name));
    places.into_iter().find(|path| path.exists()).unwrap_or_else(|| name.into())
}
