//! The packages of the distribution that a guest is made of. The kernel is only downloaded and unpacked.

use crate::{GuestResult, GuestStop, output, text};
use seedfast_torture::TortureResult;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const PACKAGES: [&str; 8] = [
    "qemu-system-x86",
    "busybox-static",
    "e2fsprogs",
    "ibverbs-providers",
    "iproute2",
    "librdmacm1",
    "nbd-client",
    "xz-utils",
];

/// Returns `apt-get`, behind `sudo` if the user is not root and the command needs that.
fn apt(with_sudo: bool) -> Command {
    let mut apt = Command::new(if with_sudo { "sudo" } else { "env" });
    apt.args(with_sudo.then_some(["-n", "env"]).into_iter().flatten());
    apt.args(["DEBIAN_FRONTEND=noninteractive", "apt-get", "-q", "-y", "-o", "DPkg::Lock::Timeout=300"]);
    apt
}

fn is_installed(package: &str) -> bool {
    let status =
        text(Command::new("dpkg-query").args(["--show", "--showformat=${db:Status-Status}", package]));
    status.is_ok_and(|status| status == "installed")
}

/// Installs what is missing, and unpacks the kernel into `directory`.
///
/// # Errors
/// This is not Debian on x86-64, the user may not install packages, or they cannot be downloaded.
pub fn install(directory: &Path) -> TortureResult {
    install_with(directory, &[])
}

/// Installs `more` packages too, which only one check needs.
pub(crate) fn install_with(directory: &Path, more: &[&str]) -> TortureResult {
    let cannot = |why: String| Err(GuestStop::Cannot(why).into());
    if !cfg!(target_arch = "x86_64")
        || !fs::read_to_string("/etc/os-release").is_ok_and(|os| os.contains("\nID=debian"))
    {
        return cannot(
            "the guest is made of Debian's packages for x86-64: run this in a container of `rust:1`".into(),
        );
    }
    let missing: Vec<&str> =
        PACKAGES.iter().chain(more).copied().filter(|package| !is_installed(package)).collect();
    let is_root = text(Command::new("id").arg("-u"))?.trim() == "0";
    let may_install = is_root || output(Command::new("sudo").args(["-n", "true"])).is_ok();
    if !missing.is_empty() && !may_install {
        return cannot(format!("the guest needs packages: run `sudo apt-get install {}`", missing.join(" ")));
    }
    if missing.is_empty() && kernel(directory).exists() {
        return Ok(());
    }
    if may_install {
        output(apt(!is_root).arg("update"))?;
        output(apt(!is_root).args(["install", "--no-install-recommends"]).args(missing))?;
    }
    Ok(unpack_kernel(directory)?)
}

/// Returns the directory of the unpacked kernel package.
pub(crate) fn kernel(directory: &Path) -> PathBuf {
    directory.join("kernel")
}

/// Returns the first entry of a directory whose name begins with `prefix`.
pub(crate) fn entry(directory: &Path, prefix: &str) -> GuestResult<PathBuf> {
    let found = fs::read_dir(directory)?
        .flatten()
        .find(|entry| entry.file_name().to_string_lossy().starts_with(prefix));
    found
        .map(|entry| entry.path())
        .ok_or_else(|| GuestStop::Cannot(format!("{} has no {prefix}*", directory.display())))
}

fn unpack_kernel(directory: &Path) -> GuestResult {
    // The name of the package changes with every update.
    let depends = text(Command::new("apt-cache").args(["depends", "linux-image-amd64"]))?;
    let name = depends.split_whitespace().skip(1).find(|word| word.starts_with("linux-image-"));
    let name =
        name.ok_or_else(|| GuestStop::Cannot("apt knows no kernel: run `sudo apt-get update`".into()))?;
    // The directory gets its name last, so that an interrupted attempt is repeated.
    let draft = directory.join("kernel.new");
    let _ = fs::remove_dir_all(&draft);
    fs::create_dir_all(&draft)?;
    output(apt(false).args(["download", name]).current_dir(&draft))?;
    let package = entry(&draft, "linux-image-")?;
    output(Command::new("dpkg-deb").arg("--extract").arg(&package).arg(&draft))?;
    fs::remove_file(package)?;
    // An emulated processor takes seconds to decompress the kernel, and QEMU can boot it without that.
    let (packed, image) = (fs::read(entry(&draft.join("boot"), "vmlinuz")?)?, draft.join("image"));
    let word =
        |at: usize| u32::from_le_bytes([packed[at], packed[at + 1], packed[at + 2], packed[at + 3]]) as usize;
    fs::write(&image, &packed[(usize::from(packed[0x1f1]) + 1) * 512 + word(0x248)..][..word(0x24c)])?;
    let unpacked =
        output(Command::new("xz").args(["--decompress", "--stdout", "--single-stream"]).arg(&image));
    fs::write(&image, unpacked.unwrap_or(packed))?;
    let _ = fs::remove_dir_all(kernel(directory));
    Ok(fs::rename(draft, kernel(directory))?)
}
