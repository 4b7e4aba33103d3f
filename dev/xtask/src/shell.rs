//! Runs commands: each is printed, and its exit status is checked.

use crate::{TaskError, TaskResult, cannot, failed};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};

/// Returns the repository's root.
pub(crate) fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).expect("xtask lies in dev/")
}

/// Returns the directory of builds: the one that is set for cargo, or `target/`.
pub(crate) fn target() -> PathBuf {
    match std::env::var_os("CARGO_TARGET_DIR") {
        Some(directory) => root().join(directory),
        None => root().join("target"),
    }
}

/// Creates a command that runs in the repository's root.
pub(crate) fn command(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut command = Command::new(program);
    command.current_dir(root()).stdin(Stdio::null());
    command
}

/// Creates a command for the `cargo` that runs this program, without the environment variables that it set for this
/// program only.
pub(crate) fn cargo() -> Command {
    cargo_at(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// Like [`cargo`], for the `cargo` of any toolchain.
pub(crate) fn cargo_at(program: impl AsRef<std::ffi::OsStr>) -> Command {
    let mut cargo = command(program);
    for (name, _) in std::env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_PKG_") || text.starts_with("CARGO_MANIFEST_") {
            cargo.env_remove(&name);
        }
    }
    cargo
}

/// Builds the whole workspace as its tests use it, including its programs. A selection of packages would have another
/// selection of features, and would build every crate again.
pub(crate) fn build_tests() -> TaskResult {
    run(&mut test_build())
}

/// Creates the command of [`build_tests`].
pub(crate) fn test_build() -> Command {
    let mut cargo = cargo();
    cargo.args(["test", "--no-run", "--quiet", "--locked", "--workspace"]);
    cargo
}

/// Returns the members of the workspace with this manifest, as `cargo metadata` describes them.
pub(crate) fn members(manifest: &str) -> TaskResult<Vec<serde_json::Value>> {
    let metadata = ["metadata", "--format-version=1", "--no-deps", "--locked", "--manifest-path", manifest];
    let metadata: serde_json::Value =
        serde_json::from_str(&text(cargo().args(metadata))?).expect("cargo prints JSON");
    Ok(metadata["packages"].as_array().cloned().unwrap_or_default())
}

/// Formats the command as it would be typed in a shell.
pub(crate) fn line(command: &Command) -> String {
    let program =
        Path::new(command.get_program()).file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let arguments = command.get_args().map(|argument| argument.to_string_lossy().into_owned());
    std::iter::once(program).chain(arguments).collect::<Vec<_>>().join(" ")
}

/// Prints the command, runs it with its output visible, and fails if the command does.
pub(crate) fn run(command: &mut Command) -> TaskResult {
    eprintln!("$ {}", line(command));
    match command.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => failed(format!("`{}` ended with {status}", line(command))),
        Err(error) => cannot(format!("`{}` cannot be started: {error}", line(command))),
    }
}

/// Runs the command silently and returns all of its output, whatever its exit code.
pub(crate) fn output(command: &mut Command) -> TaskResult<Output> {
    command
        .output()
        .map_err(|error| TaskError::Cannot(format!("`{}` cannot be started: {error}", line(command))))
}

/// Runs the command silently. Returns its standard output if it succeeds, otherwise its errors as the reason.
pub(crate) fn text(command: &mut Command) -> TaskResult<String> {
    let output = output(command)?;
    if !output.status.success() {
        let errors = String::from_utf8_lossy(&output.stderr);
        return failed(format!("`{}` ended with {}\n{}", line(command), output.status, errors.trim_end()));
    }
    String::from_utf8(output.stdout)
        .map_err(|_| TaskError::Failed(format!("`{}` printed no text", line(command))))
}

/// Reads a file of the repository.
pub(crate) fn read(path: &Path) -> TaskResult<String> {
    std::fs::read_to_string(path)
        .map_err(|error| TaskError::Cannot(format!("{} cannot be read: {error}", name(path))))
}

/// Writes a file, and creates its directory if necessary.
pub(crate) fn write(path: &Path, contents: impl AsRef<[u8]>) -> TaskResult {
    let made = path.parent().map_or(Ok(()), std::fs::create_dir_all);
    made.and_then(|()| std::fs::write(path, contents))
        .map_err(|error| TaskError::Cannot(format!("{} cannot be written: {error}", name(path))))
}

/// Copies a file, and creates the directory of the copy if necessary.
pub(crate) fn copy(from: &Path, to: &Path) -> TaskResult {
    let made = to.parent().map_or(Ok(()), std::fs::create_dir_all);
    // A program that another task is running can be replaced, but not overwritten.
    let _ = std::fs::remove_file(to);
    made.and_then(|()| std::fs::copy(from, to).map(drop))
        .map_err(|error| TaskError::Cannot(format!("{} cannot be copied: {error}", name(from))))
}

/// Formats a path relative to the repository.
pub(crate) fn name(path: &Path) -> String {
    path.strip_prefix(root()).unwrap_or(path).display().to_string()
}

/// Returns the user and system time of all descendants of this process that have been waited for.
pub(crate) fn children_cpu_s() -> TaskResult<f64> {
    let stat = read(Path::new("/proc/self/stat"))?;
    let fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    // These are `cutime` and `cstime` of proc(5), in hundredths of a second.
    Ok(fields.skip(13).take(2).filter_map(|ticks| ticks.parse::<f64>().ok()).sum::<f64>() / 100.0)
}

/// Waits for all descendants, and returns their processor time so far in seconds.
pub(crate) fn time_of_descendants() -> TaskResult<f64> {
    // The time of a process counts only if it is awaited, and some outlast their parents by a moment.
    nix::sys::prctl::set_child_subreaper(true)
        .or_else(|error| cannot(format!("orphans cannot be adopted: {error}")))?;
    while nix::sys::wait::wait().is_ok() {}
    children_cpu_s()
}
