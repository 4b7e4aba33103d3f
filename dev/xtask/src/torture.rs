//! `cargo xtask torture`: builds the server, and passes it and the options to `seedfast-torture` (`docs/internals/torture.md`).

use crate::campaign::{self, Flavour};
use crate::options::Options;
use crate::{TaskResult, cannot, shell};
use seedfast_torture::{Extent, TortureSettings};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Maximum length of a value in bytes: a command has at most 256 KiB, including its key.
const LONGEST_VALUE: u64 = 255 << 10;

/// The flags of the task, for [`Options::parse`].
pub(crate) const FLAGS: [&str; 20] = [
    "nodes=",
    "for=",
    "rounds=",
    "seed=",
    "clients=",
    "out=",
    "binary=",
    "release",
    "keep",
    "replay",
    "replayer=",
    "self-test",
    "failover=",
    "planned",
    "members=",
    "other-binary=",
    "leases",
    "groups=",
    "value-bytes=",
    "restart-after=",
];

/// Runs the torture test, or its self-test.
pub(crate) fn run(options: &Options) -> TaskResult {
    let mut settings = settings(options)?;
    let binary = server_binary(options, &settings.out)?;
    if options.has("replay") && settings.replayer.is_none() {
        settings.replayer = Some(campaign::build(Flavour::USUAL)?.path);
    }
    if options.has("failover") {
        return seedfast_torture::failover(&settings, &binary, options.number("failover", 1)?);
    }
    if options.has("members") {
        let replacements @ ..=58 = options.number("members", 1)? else {
            return cannot("--members takes 1 to 58: each replacement needs a new id");
        };
        settings.nodes = 5;
        return seedfast_torture::members(&settings, &binary, replacements as u8);
    }
    if options.has("self-test") {
        return seedfast_torture::self_test(&settings, &binary, None);
    }
    seedfast_torture::store(&settings, &binary)
}

/// Runs a short torture for CI, and the self-test, which shows that violations would have been detected.
pub(crate) fn short() -> TaskResult {
    run(&Options::parse(&["--for", "15s", "--replay"], &FLAGS)?)?;
    run(&Options::parse(&["--self-test"], &FLAGS)?)
}

/// Returns the path of the server's binary: the given one, or one that is built, with contracts unless it is for
/// release.
pub(crate) fn server_binary(options: &Options, out: &Path) -> TaskResult<PathBuf> {
    if let Some(binary) = options.value("binary").map(|path| shell::root().join(path)) {
        eprintln!("using the server {}", shell::name(&binary));
        return match binary.is_file() {
            true => Ok(binary),
            false => cannot(format!("{} does not exist", shell::name(&binary))),
        };
    }
    let release = options.has("release");
    let profile = if release { "release" } else { "debug" };
    match release {
        true => {
            let build = ["build", "--quiet", "--locked", "-p", "seedfast-server", "--bin", "seedfast-kv"];
            shell::run(shell::cargo().args(build).arg("--release"))?;
        }
        // With contracts, because crates of the workspace enable them for their tests.
        false => shell::build_tests()?,
    }
    let name = format!("seedfast-kv{}", std::env::consts::EXE_SUFFIX);
    // Use a copy, because another build could overwrite the binary while it runs.
    let (from, to) = (shell::target().join(profile).join(&name), out.join(&name));
    shell::copy(&from, &to)?;
    eprintln!(
        "built the server with the {profile} profile, contracts {}",
        if release { "off" } else { "on" }
    );
    Ok(to)
}

/// Reads the settings from the command line.
fn settings(options: &Options) -> TaskResult<TortureSettings> {
    let extent = match (options.value("for"), options.value("rounds")) {
        (Some(_), Some(_)) => return cannot("--for and --rounds exclude each other"),
        (None, Some(_)) => Extent::Rounds(options.number("rounds", 1)?),
        (time, None) => Extent::For(duration(time.unwrap_or("60s"))?),
    };
    let nodes = options.number("nodes", 3)?;
    if !(3..=5).contains(&nodes) {
        return cannot("--nodes takes 3, 4 or 5");
    }
    let seed = match options.value("seed").map(str::parse) {
        None => 1,
        Some(Ok(seed)) => seed,
        Some(Err(_)) => return cannot("--seed takes a number"),
    };
    let clients = options.number("clients", 12)?;
    if !(2..=200).contains(&clients) {
        return cannot("--clients takes 2 to 200: each is a thread");
    }
    let value_bytes = options.number("value-bytes", 100)?;
    if !(16..=LONGEST_VALUE).contains(&value_bytes) {
        return cannot(format!("--value-bytes takes 16 to {LONGEST_VALUE}"));
    }
    let groups = options.number("groups", 1)?;
    if groups > 1 && (!options.has("members") || options.has("other-binary")) {
        return cannot("--groups needs --members, and no --other-binary");
    }
    let out = options.value("out").map_or_else(
        || shell::target().join("torture").join(format!("{seed}-{}", std::process::id())),
        PathBuf::from,
    );
    Ok(TortureSettings {
        nodes: nodes as usize,
        extent,
        seed,
        clients: clients as usize,
        out: shell::root().join(out),
        replayer: options.value("replayer").map(|path| shell::root().join(path)),
        disks: true,
        keep: options.has("keep"),
        other_binary: options.value("other-binary").map(|path| shell::root().join(path)),
        groups,
        leases: options.has("leases"),
        planned: options.has("planned"),
        value_bytes: value_bytes as usize,
        restart_after: Duration::from_millis(options.number("restart-after", 0)?),
    })
}

/// Parses `90`, `90s`, `5m`, `1h` or `250ms`.
fn duration(text: &str) -> TaskResult<Duration> {
    let split = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    let (number, unit) = text.split_at(split);
    let millis = match unit {
        "ms" => 1,
        "" | "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        _ => 0,
    };
    match number.parse::<u64>().ok().and_then(|number| number.checked_mul(millis)) {
        Some(millis @ 1..) => Ok(Duration::from_millis(millis)),
        _ => cannot(format!("--for takes a time as in 90s, 5m or 1h, not {text:?}")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_read() {
        for (text, millis) in [("90", 90_000), ("90s", 90_000), ("5m", 300_000), ("250ms", 250)] {
            assert_eq!(duration(text).ok(), Some(Duration::from_millis(millis)), "{text}");
        }
        for text in ["", "0", "s", "5 m", "-3s", "3d", "99999999999999999999s"] {
            assert!(duration(text).is_err(), "{text}");
        }
    }
}
