//! Reads a cluster file (`docs/simulating/executables.md`). Each key calls a method of [`Cluster`], so that a file can
//! describe nothing that a test cannot.
//!
//! # Files and variables
//!
//! A command's first word, such as `./client.py`, is available on the node without `files`. If `files` lists a
//! directory or a pattern, caches such as `__pycache__` and Seedfast's own output are left out, because they would
//! change the run of a seed. Patterns and `"."` also leave out `.git` and editors' backups. A mounted environment, such
//! as a venv, contains absolute paths, so traces may differ in another checkout.
//!
//! A node can read the machine's `/usr`, `/bin`, `/sbin`, `/lib` and `/lib64`. Symbolic links from `/usr` to
//! world-readable files in subdirectories of `/etc` do work, except into `ssl` and `pki`.
//!
//! Seedfast sets `PATH`, `HOME`, `HOSTNAME`, `PYTHONUNBUFFERED` and `SEEDFAST_INSTANCE`, and `TZ=UTC` on a node without
//! an image. In `env`, `PATH` can contain `$PATH`. Standard input is empty. If an id must not be 0, `1{instance}` gives
//! 10, 11 and 12. The flag `--node` counts hosts from 0 in the order of the file, servers first.
//!
//! # Starts and restarts
//!
//! Unless `settle` is set, slow clients get extra time, provided that they are at most ten minutes late in a run
//! without faults.
//!
//! Without `restart`, a server that has failed restarts within a second. An exit with status 0 counts as a failure if
//! it follows a disk error or the loss of another server. With `restart`, the delay doubles from 0.1 s to 3.2 s, and a
//! crash loop takes seven failures instead of five. Failures while another server is down count only in the last 10 s
//! of `settle`, or if both wait for each other. A one-shot program gets no faults, and judges do not see the output of
//! a health check.
//!
//! Before a start, Seedfast removes pid files that a crash has left empty or torn. Without an image, a stop signal also
//! reaches the commands of a wrapping shell, so you need no `exec`.
//!
//! - Before a run, Seedfast checks only that the first program of each command exists.
//! - A server starts even if its `setup` fails, which raises a warning unless a fault explains it. Without `boot_once`,
//!   a fault may interrupt a slow `setup`.
//!
//! # Parameters
//!
//! A shell's `${NAME}` is left unchanged, and cluster files cannot include each other. The values of `--set` are part
//! of the scenario's name, so bundles, `--resume` and printed commands keep them. `replay --redact` removes them.
//! `fixed BUNDLE --set old=1.5` tries a failure with another value.
//!
//! A secret, such as `--set api_token="$API_TOKEN"`, is stored as `<redacted>` with three digits of its hash, so pass
//! it to each command. Printed commands take it from the shell variable with its name in capitals.

mod commands;
mod compose;
mod container;
mod dotenv;
mod files;
mod host_names;
mod judges;
mod keys;
mod lifecycle;
mod load;
mod parameters;
mod privacy;
mod programs;
mod projects;
mod regions;
mod rules;
pub(crate) mod script;
mod secrets;
mod source;
mod suites;
mod values;
mod workloads;

use crate::Cluster;
use crate::FileSystem;
use crate::cluster::run::failed_boot::BootRecord;
use crate::kernel::ProgramRole;
use keys::keys_of;
pub use load::load;
use seedfast_campaign::names::kept;
use seedfast_campaign::scenario_files::scenario_words;
use seedfast_campaign::user_error::UserError;
use seedfast_campaign::{decode_leniently, mask, pause_status};
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_sim::sorting::SharedSort;
use seedfast_sim::{KnownFailures, Scenario};
use source::ScenarioSource;
use std::io::Write;
use std::time::Duration;
use toml::de::DeTable;
use values::{Mistake, ParseResult, TomlEntry};

/// The names of the families of faults.
const FAMILIES: [(&str, FaultFamily); 9] = [
    ("messages", FaultFamily::Messages),
    ("partitions", FaultFamily::Partitions),
    ("crashes", FaultFamily::Crashes),
    ("power_losses", FaultFamily::PowerLosses),
    ("pauses", FaultFamily::Pauses),
    ("clocks", FaultFamily::Clocks),
    ("slow_disks", FaultFamily::SlowDisks),
    ("disk_errors", FaultFamily::DiskErrors),
    ("disk_damage", FaultFamily::DiskDamage),
];
/// The families that only programs have, which are no [`FaultFamily`].
const PROGRAM_FAMILIES: [&str; 3] = ["preemption", "resets", "slow_threads"];

const FILE_SYSTEMS: [(&str, FileSystem); 4] = [
    ("posix", FileSystem::Posix),
    ("ext4", FileSystem::Ext4),
    ("xfs", FileSystem::Xfs),
    ("btrfs", FileSystem::Btrfs),
];

/// Builds the cluster of a file, and checks that it can start.
fn parse(source: &mut ScenarioSource) -> Result<&'static dyn Scenario, UserError> {
    let name = source.name();
    let text = source.description().map_err(|why| UserError::new(format!("cannot read {name}: {why}")))?;
    let mut origins = compose::ComposeOrigins::default();
    let cluster = build(&text, source, &mut origins).map_err(|Mistake { offset, what }| {
        if let Some(place) = origins.place(offset) {
            return UserError::new(place.error(what).to_string());
        }
        let line = 1 + text.bytes().take(offset).filter(|byte| *byte == b'\n').count();
        UserError::new(format!("{name}, line {line}: {what}"))
    })?;
    secrets::mark_private_files(&cluster, source);
    let mut on_retry = |sentence: &str| {
        source.find_private_files();
        let _paused = pause_status();
        _ = writeln!(std::io::stderr(), "note: {}", mask(sentence).replace(char::is_control, " "));
    };
    let mut record = BootRecord::new(&mut on_retry);
    let cluster = cluster.warm_up_with_record(&mut record).map_err(|mut why| {
        let BootRecord { trace, start, .. } = record;
        if !trace.0.is_empty() {
            why += &format!(
                "\n  `replay {} 0 --verbose --kind log` shows the lines of all nodes",
                scenario_words(name)
            );
        }
        start.attach_to(UserError::new(format!("{name}: {why}")).with_trace(trace.0))
    })?;
    // A worker that the watchdog gave up may use it until the process ends.
    Ok(Box::leak(Box::new(cluster)))
}

fn build(
    text: &str,
    source: &mut ScenarioSource,
    origins: &mut compose::ComposeOrigins,
) -> ParseResult<Cluster> {
    let mut document = DeTable::parse(text).map_err(|error| Mistake {
        offset: error.span().map_or(0, |span| span.start),
        what: format!("this is not valid TOML: {}", error.message().replace('\n', " ")),
    })?;
    let parameters = parameters::FileParameters::apply(document.get_mut(), &source.parameters())?;
    let project = compose::expand(document.get_mut(), source, origins)?;
    let mut entries = values::in_order(document.get_ref());
    let keys = keys_of("cluster");
    entries.shared_sort_by_key(|entry| keys.iter().position(|key| *key == entry.key));
    let empty = Cluster::new().named(source.name());
    let cluster = match entries.iter().try_fold(empty, |cluster, entry| apply(cluster, *entry, source)) {
        Err(first) if origins.place(first.offset).is_some() => {
            return Err(compose::report(Vec::new(), Some(first), document.get_ref(), source, origins));
        }
        result => result?,
    };
    container::check_volumes(&cluster, &entries)?;
    let cluster = parameters.finish(cluster)?;
    let cluster = project
        .iter()
        .fold(cluster, |cluster, project| compose::finish(cluster, project, document.get_ref(), source));
    if cluster.programs.is_empty() {
        let what = "there is no program; add a table such as [server.db] with a `command`".to_owned();
        return Err(Mistake { offset: 0, what });
    }
    // A boot that differs between seeds may outlast the warm-up, and few installers survive a crash.
    let knows_boot = cluster.knows_boot();
    Ok(if knows_boot && !document.get_ref().contains_key("boot_once") {
        cluster.boot_once()
    } else {
        cluster
    })
}

fn apply(cluster: Cluster, entry: TomlEntry<'_>, source: &mut ScenarioSource) -> ParseResult<Cluster> {
    let mut elements = entry.elements().into_iter();
    let limit = || entry.number(1..=u32::MAX.into()).map(|limit| limit as usize);
    Ok(match entry.key {
        "faults" => {
            let named = elements.map(family_name).collect::<ParseResult<Vec<_>>>()?;
            let families =
                FAMILIES.iter().filter(|(name, _)| named.contains(name)).map(|(_, family)| *family);
            named.iter().fold(cluster.faults(families), |cluster, name| match *name {
                "preemption" => cluster.with_preemption(),
                "resets" => cluster.resets(true),
                "slow_threads" => cluster.slow_threads(true),
                _ => cluster,
            })
        }
        "without" => elements.try_fold(cluster, |cluster, family| {
            Ok(match family_name(family)? {
                "preemption" => cluster.without_preemption(),
                "resets" => cluster.resets(false),
                "slow_threads" => cluster.slow_threads(false),
                _ => cluster.without(family.choice(&FAMILIES)?),
            })
        })?,
        "longest_outage" if entry.duration()? > Duration::from_hours(24) => {
            return Err(entry.needs("at most 24h"));
        }
        "longest_outage" => cluster.longest_outage(entry.duration()?),
        "regions" => regions::add_all(cluster, entry)?,
        "faults_for" => cluster.faults_for(entry.duration()?),
        "warm_up" => cluster.warm_up(entry.duration()?),
        "ends_when" if entry.elements().is_empty() => return Err(entry.needs("a line, such as \"in sync\"")),
        "ends_when" => elements.try_fold(cluster, |cluster, line| {
            let line = judges::selector(&cluster, line)?;
            Ok(cluster.ends_when_line(line))
        })?,
        "settle" => cluster.settle(entry.duration()?),
        "allow_panics" if entry.value.as_bool().is_none() => entry
            .entries("allow_panics.PROGRAM.\"KIND\" = true, or a boolean")?
            .into_iter()
            .try_fold(cluster, declare_panics)?,
        "boot_once" | "strict_loopback" | "allow_panics" | "strict" if !entry.is_on()? => cluster,
        "boot_once" => cluster.boot_once(),
        "strict_loopback" => cluster.strict_loopback(),
        "allow_panics" => cluster.allow_panics(),
        "strict" => cluster.strict(),
        "allow_warnings" => allow_warnings(cluster, entry)?,
        "durable_boot" => cluster.durable_boot(entry.is_on()?),
        "file_system" => cluster.file_system(entry.choice(&FILE_SYSTEMS)?),
        "disk_size" => cluster.disk_size(entry.size()? as u64),
        "max_file_data" => cluster.max_file_data(entry.size()? as u64),
        "date" => {
            let date = entry.word()?;
            crate::cluster::spec::calendar::parse(&date).map_err(|why| entry.mistake(why))?;
            cluster.date(date)
        }
        // Its services are among the servers by now.
        "compose" | "omit" => cluster,
        "machine_paths" => projects::machine_paths(cluster, entry, source)?,
        "images" => elements.try_fold(cluster, |cluster, path| {
            Ok(cluster.image_archive(source.directory().join(path.text()?)))
        })?,
        "root_certificates" => elements.try_fold(cluster, |cluster, path| {
            let pem = decode_leniently(&programs::read(path, path.text()?, source)?);
            if !pem.contains("-----BEGIN CERTIFICATE-----") {
                return Err(path.needs("files of certificates in PEM format"));
            }
            Ok(cluster.root_certificate(pem))
        })?,
        "spin_limit" if entry.duration()? < Duration::from_millis(10) => {
            return Err(entry.needs("at least 10ms"));
        }
        "spin_limit" => cluster.spin_limit(entry.duration()?),
        "max_descriptors" => cluster.max_descriptors(limit()?),
        "max_threads" => cluster.max_threads(limit()?),
        "max_memory" => cluster.max_memory(entry.size()?),
        "max_resident_memory" => cluster.max_resident_memory(entry.size()?),
        "max_output" => cluster.max_output(entry.size()?),
        "numbers" => entry.entries("{ ORDERS = [1, 50] }")?.into_iter().try_fold(cluster, number)?,
        "server" => programs::add_all(cluster, entry, ProgramRole::Server, source)?,
        "client" | "test" => programs::add_all(cluster, entry, ProgramRole::Client, source)?,
        "after_boot" => programs::add_all(cluster, entry, ProgramRole::OneShot, source)?,
        "test_templates" if entry.is_on()? => cluster,
        "test_templates" => cluster.without_test_templates(),
        "script" => script::add(cluster, entry)?,
        "workload" => workloads::add_all(cluster, entry, source)?,
        "suite" => suites::add_all(cluster, entry, source)?,
        "after_heal" => programs::add_all(cluster, entry, ProgramRole::AfterHeal, source)?,
        "judge" => programs::add_all(cluster, entry, ProgramRole::Judge, source)?,
        "spare" => rules::spare(cluster, entry)?,
        "roles" => entry.entries("[roles]")?.into_iter().try_fold(cluster, rules::add_role)?,
        "rules" => rules::add_rules(cluster, &entry.entries("[rules]")?)?,
        "judges" => entry.entries("[judges]")?.into_iter().try_fold(cluster, judges::add)?,
        "known" => entry
            .entries("[known] with \"reason\" = \"part of a kind\"")?
            .into_iter()
            .try_fold(cluster, known)?,
        _ => return Err(entry.unknown(&keys_of("cluster"))),
    })
}

fn family_name(entry: TomlEntry<'_>) -> ParseResult<&'static str> {
    let names = FAMILIES.iter().map(|(name, _)| *name).chain(PROGRAM_FAMILIES);
    entry.choice(&Vec::from_iter(names.map(|name| (name, name))))
}

fn known(cluster: Cluster, entry: TomlEntry<'_>) -> ParseResult<Cluster> {
    let wanted = "a part of a kind in quotes, or an array of them";
    if entry.elements().is_empty() {
        return Err(entry.needs(wanted));
    }
    // Otherwise a setting at the end of the file would be taken for a reason.
    if keys_of("cluster").contains(&entry.key) {
        return Err(entry.mistake(format!(
            "`{}` is a key of the whole cluster; move it above the first table, or choose another reason",
            entry.key
        )));
    }
    entry.elements().into_iter().try_fold(cluster, |cluster, element| {
        let pattern = element.value.as_str().ok_or_else(|| element.needs(wanted))?;
        KnownFailures::check(entry.key, pattern).map_err(|why| element.mistake(why))?;
        Ok(cluster.known(entry.key, pattern))
    })
}

fn allow_warnings(mut cluster: Cluster, entry: TomlEntry<'_>) -> ParseResult<Cluster> {
    if entry.value.as_table().is_none() {
        cluster.warnings.has_allow_list = true;
        let mut warnings = entry.elements().into_iter();
        return warnings
            .try_fold(cluster, |cluster, warning| Ok(cluster.allow_warning(kept(warning.text()?))));
    }
    for warning in entry.entries("allow_warnings.\"SUBJECT: KIND\" = true")? {
        if warning.is_on()? {
            cluster = cluster.allow_warning(kept(warning.key));
        }
    }
    Ok(cluster)
}

fn declare_panics(mut cluster: Cluster, program: TomlEntry<'_>) -> ParseResult<Cluster> {
    for kind in program.entries(&format!("allow_panics.{}.\"KIND\" = true", program.key))? {
        if kind.is_on()? {
            cluster = cluster.allow_panic(program.key, kind.key);
            cluster.check_declared_panics().map_err(|why| kind.mistake(why))?;
        }
    }
    Ok(cluster)
}

fn number(cluster: Cluster, entry: TomlEntry<'_>) -> ParseResult<Cluster> {
    let [least, most] = entry.elements()[..] else {
        return Err(entry.needs("its least and its greatest value, such as [1, 50]"));
    };
    let least = least.number(0..=u64::MAX)?;
    Ok(cluster.number(kept(programs::variable(entry)?), least..=most.number(least..=u64::MAX)?))
}
