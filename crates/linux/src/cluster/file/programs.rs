//! The tables `[server.NAME]`, `[client.NAME]`, `[test.NAME]`, `[after_heal.NAME]` and `[judge.NAME]`.

use super::commands::ParsedCommand;
use super::files::PlacedFiles;
use super::keys::keys_of;
use super::values::{Mistake, ParseResult, TomlEntry};
use super::{container, host_names, projects};
use crate::Cluster;
use crate::cluster::file::source::ScenarioSource;
use crate::kernel::ProgramRole;
use seedfast_campaign::decode;
use seedfast_campaign::names::kept;

fn keys(role: ProgramRole) -> Vec<&'static str> {
    keys_of(match role {
        ProgramRole::Server => "server",
        ProgramRole::OneShot => "after_boot",
        ProgramRole::Client => "client",
        ProgramRole::AfterHeal | ProgramRole::Judge => "program",
    })
}

fn add_test(cluster: Cluster, test: TomlEntry<'_>, source: &mut ScenarioSource) -> ParseResult<Cluster> {
    let is_after_heal = test.get("after_heal").map_or(Ok(false), TomlEntry::is_on)?;
    let role = if is_after_heal { ProgramRole::AfterHeal } else { ProgramRole::Client };
    let mut keys = keys_of("test");
    if is_after_heal {
        let replicated = keys_of("replicated");
        keys.retain(|key| !replicated.contains(key));
    }
    test.fields("[test.NAME]", &keys)?;
    Ok(add(cluster, test, role, source)?.once())
}

/// Adds the programs of one role.
pub(super) fn add_all(
    mut cluster: Cluster,
    table: TomlEntry<'_>,
    role: ProgramRole,
    source: &mut ScenarioSource,
) -> ParseResult<Cluster> {
    let example = format!("[{}.NAME]", table.key);
    let programs = table.entries(&example)?;
    for &program in &programs {
        source.add_name(program.key);
        if role == ProgramRole::Judge
            && program.value.is_table()
            && container::command_entry(program).is_none()
        {
            return Err(program.needs("a `command`; rules and models belong under [judges]"));
        }
        if !program.value.is_table() {
            return Err(table.needs(&format!("the name of the program in its header: {example}")));
        }
        cluster = if table.key == "test" {
            add_test(cluster, program, source)?
        } else {
            program.fields(&example, &keys(role))?;
            add(cluster, program, role, source)?
        };
        cluster = super::lifecycle::apply(cluster, program, &programs, source)?;
        cluster.check_names().map_err(|why| program.mistake(why))?;
    }
    Ok(cluster)
}

pub(super) fn add(
    cluster: Cluster,
    program: TomlEntry<'_>,
    role: ProgramRole,
    source: &mut ScenarioSource,
) -> ParseResult<Cluster> {
    let files = PlacedFiles::of(program.get("files"), source)?;
    let templates = PlacedFiles::of(program.get("templates"), source)?;
    let entry = container::command_entry(program).ok_or_else(|| program.needs("a `command`"))?;
    let instances = program.get("instances").map_or(Ok(1), |instances| instances.number(1..=64))? as u8;
    // The command is read last, because the image decides what its first word means.
    let (name, executable) = (kept(program.key), "");
    let mut cluster = match role {
        ProgramRole::Server => cluster.executables(name, instances, executable),
        ProgramRole::Client => cluster.client_executables(name, instances, executable),
        ProgramRole::OneShot => cluster.after_boot_executable(name, executable),
        ProgramRole::Judge => cluster.judge_executable(name, executable),
        ProgramRole::AfterHeal => cluster.after_heal_executable(name, executable),
    };
    cluster = container::apply(cluster, program, source)?;
    for entry in program.get("env").map_or(Ok(Vec::new()), |env| env.entries("{ PORT = \"80\" }"))? {
        cluster = cluster.env(variable(entry)?, entry.word()?);
    }
    cluster.add_files(files.copied);
    for (path, bytes, _) in &templates.copied {
        let text = decode(bytes)
            .map_err(|why| program.mistake(format!("cannot read the template {path}: {why}")))?;
        cluster = cluster.template(path, text);
    }
    cluster = host_names::apply(cluster, program)?;
    cluster = projects::install(cluster, program, [files.mounted, templates.mounted].concat(), source)?;
    let groups = program.get("group_add").filter(|groups| !groups.elements().is_empty());
    cluster.last().node_user().map_err(|why| program.get("user").or(groups).unwrap_or(entry).mistake(why))?;
    if entry.key == "command" {
        cluster = super::suites::compile(cluster, entry, source)?;
        cluster = container::set_command(cluster, entry, source)?;
    }
    // After each command, so that what is missing has its line.
    cluster.check_executables().map_err(|why| entry.mistake(why))?;
    for entry in ["setup", "audit"].into_iter().filter_map(|key| program.get(key)) {
        let spec = cluster.last();
        let command = ParsedCommand::parse(entry, |path| container::is_on_node(spec, path), source)?;
        cluster = match entry.key {
            "setup" => command.install(cluster).setup_command(command.words),
            _ => command.install(cluster).audit_command(command.words),
        };
        cluster.check_executables().map_err(|why| entry.mistake(why))?;
    }
    if program.get("preempt_by_steps").map_or(Ok(false), TomlEntry::is_on)? {
        cluster = cluster.preempt_by_steps();
    }
    let size = program.get("disk_size");
    if let Some(size) = size {
        cluster = cluster.program_disk_size(size.size()? as u64);
    }
    cluster.check_disks().map_err(|why| size.unwrap_or(program).mistake(why))?;
    Ok(cluster)
}

/// Returns the key of an entry as the name of a variable.
pub(super) fn variable(entry: TomlEntry<'_>) -> ParseResult<&str> {
    if entry.key.is_empty() || entry.key.contains(['=', '\0']) {
        return Err(entry.mistake(format!("{:?} cannot be the name of a variable", entry.key)));
    }
    Ok(entry.key)
}

pub(super) fn read(entry: TomlEntry<'_>, path: &str, source: &mut ScenarioSource) -> ParseResult<Vec<u8>> {
    source.read(path).map_err(|why| unreadable(entry, path, source, &why))
}

pub(super) fn unreadable(entry: TomlEntry<'_>, path: &str, source: &ScenarioSource, why: &str) -> Mistake {
    entry.mistake(format!("cannot read {}: {why}", source.directory().join(plain(path)).display()))
}

pub(super) fn plain(path: &str) -> &str {
    path.trim_start_matches("./").trim_end_matches('/')
}
