//! Builds the programs against the oldest glibc that a release supports.
//!
//! A static or musl build is no alternative: the simulator defines names of glibc, and finds the originals with `dlsym`.

use super::PROGRAMS;
use crate::executables::conda_package;
use crate::{TaskResult, cannot, dist, failed, shell};
use std::path::{Path, PathBuf};

/// The minor version of that glibc. It is the first with `statx`, whose original the simulator calls.
pub(super) const MINOR: u32 = 28;
/// A version of conda-forge's unwinder, which unlike the machine's loads with that glibc.
const LIBGCC: &str = "16.2.0";

/// The headers and libraries of that glibc, from conda-forge.
pub(super) struct OldGlibc {
    sysroot: PathBuf,
    libgcc: PathBuf,
}

impl OldGlibc {
    pub(super) fn install() -> TaskResult<Self> {
        let glibc = shell::target().join(format!("tools/glibc-2.{MINOR}"));
        let libgcc = shell::target().join(format!("tools/libgcc-{LIBGCC}"));
        conda_package("sysroot_linux-64", &format!("2.{MINOR}"), &glibc)?;
        conda_package("libgcc", LIBGCC, &libgcc)?;
        Ok(OldGlibc { sysroot: glibc.join("x86_64-conda-linux-gnu/sysroot"), libgcc: libgcc.join("lib") })
    }

    /// Builds the programs with the profile `dist`, and returns their directory.
    pub(super) fn build(&self) -> TaskResult<PathBuf> {
        let sysroot = self.sysroot.display();
        let linking = [
            format!("--sysroot={sysroot}"),
            // In spite of a sysroot, Debian's gcc looks for start files and libraries beside itself first.
            format!("-B{sysroot}/usr/lib64"),
            format!("-L{sysroot}/usr/lib64"),
            // The machine's libgcc_s refers to the machine's glibc. A user's system has its own pair.
            "-Wl,--allow-shlib-undefined".to_owned(),
        ];
        // One command for both packages would unite their features, and give the server the contracts.
        for (program, package) in PROGRAMS {
            let mut cargo = dist::cargo("rustc");
            cargo.args(["-p", package, "--bin", program, "--"]);
            cargo.args(linking.iter().map(|flag| format!("-Clink-arg={flag}")));
            cargo.env("CFLAGS", format!("\"--sysroot={sysroot}\"")).env("CC_SHELL_ESCAPED_FLAGS", "1");
            shell::run(&mut cargo)?;
        }
        Ok(dist::programs())
    }

    /// Starts a program with this glibc. Its loader refuses one that needs a newer symbol or another library.
    pub(super) fn check(&self, program: &Path) -> TaskResult {
        if !program.is_file() {
            return cannot(format!("{} is missing: copy it there, or omit --binaries", program.display()));
        }
        let libraries = self.sysroot.join("lib64");
        let mut loader = shell::command(libraries.join("ld-linux-x86-64.so.2"));
        loader.env("LD_BIND_NOW", "1").args(["--inhibit-cache", "--library-path"]);
        loader.arg(format!("{}:{}", libraries.display(), self.libgcc.display()));
        let version = shell::text(loader.arg(program).arg("--version")).or_else(|why| {
            failed(format!("{} does not start with glibc 2.{MINOR}: {why}", program.display()))
        })?;
        print!("with glibc 2.{MINOR}: {version}");
        Ok(())
    }
}
