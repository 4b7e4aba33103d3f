//! Makes `go test` build its binaries without running them.

use crate::suites::compiled::{CompiledBinary, CompilerCall, TestCompiler};
use seedfast_boundary::checksum::xxh3_64;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

/// What `go test` runs in place of each test binary. So the tool itself sorts its flags, and finds the packages.
const RECORDER: &str = r#"-exec=sh -c 'cp "$0" "$SEEDFAST_OUT/$$" && printf "%s\n" "$0" "$(pwd -P)" "$@" >"$SEEDFAST_OUT/$$.txt"'"#;
/// The flags of Go's test binaries that name temporary paths of the machine.
const PATH_FLAGS: [&str; 4] =
    ["-test.gocoverdir", "-test.coverprofile", "-test.outputdir", "-test.testlogfile"];

pub(super) const COMPILER: TestCompiler =
    TestCompiler { tool: "go", build_variables: "GO CGO_", run_variables: "", compile };

fn compile(call: &CompilerCall, mut command: Command) -> io::Result<Vec<CompiledBinary>> {
    if call.arguments.iter().any(|word| matches!(word.split('=').next(), Some("-exec" | "--exec"))) {
        return Err(io::Error::other("`-exec` would run the tests on this machine; remove it"));
    }
    let variable = |name| env::var_os(name).filter(|path| !path.is_empty()).map(PathBuf::from);
    let cache = variable("XDG_CACHE_HOME").or(variable("HOME").map(|home| home.join(".cache")));
    let cache = cache
        .ok_or_else(|| io::Error::other("there is no cache; set XDG_CACHE_HOME"))?
        .join("seedfast/tests");
    // Shards, and the tests of one process, may compile at the same time.
    let staging = cache.join(format!("{}-{:?}", std::process::id(), std::thread::current().id()));
    fs::create_dir_all(&staging).map_err(|why| {
        io::Error::other(format!("{} cannot be written ({why}); set XDG_CACHE_HOME", cache.display()))
    })?;
    command.args([RECORDER, "-vet=off"]).args(&call.arguments).env("SEEDFAST_OUT", &staging);
    let binaries = call.output_of(&mut command).and_then(|_| keep_binaries(call, &staging, &cache));
    fs::remove_dir_all(&staging)?;
    binaries
}

fn keep_binaries(call: &CompilerCall, staging: &Path, cache: &Path) -> io::Result<Vec<CompiledBinary>> {
    let mut binaries = Vec::new();
    let paths = Vec::from_iter(staging.read_dir()?.flatten().map(|entry| entry.path()));
    for record in paths.iter().filter(|path| path.extension().is_some()) {
        let text = fs::read_to_string(record)?;
        let [binary, package, arguments @ ..] = &Vec::from_iter(text.lines())[..] else { continue };
        let key = xxh3_64(format!("{package} {:?} {:?}", call.arguments, call.variables).as_bytes());
        let home = cache.join(format!("{key:016x}"));
        let path = home.join(Path::new(binary).file_name().unwrap_or_default());
        fs::create_dir_all(home)?;
        fs::rename(record.with_extension(""), &path)?;
        let arguments = arguments.iter().filter(|word| !PATH_FLAGS.iter().any(|flag| word.starts_with(flag)));
        let arguments = Some(arguments.map(|word| (*word).to_owned()).collect());
        binaries.push(CompiledBinary { package: package.into(), path, arguments });
    }
    Ok(binaries)
}
