//! The keys of a server that say when it starts, when it is ready, and how it is stopped and restarted.

use super::commands::ParsedCommand;
use super::container::is_on_node;
use super::keys::keys_of;
use super::values::{ParseResult, TomlEntry, in_order, suggestion};
use crate::cluster::file::source::ScenarioSource;
use crate::cluster::spec::lifecycle::signal_number;
use crate::{Cluster, HealthCheck, StartCondition};
use seedfast_campaign::names::kept;
use seedfast_sim::strike::OperatorAction;

const CONDITIONS: [(&str, StartCondition); 4] = [
    ("started", StartCondition::Started),
    ("ready", StartCondition::Ready),
    ("healthy", StartCondition::Ready),
    ("completed", StartCondition::Completed),
];

/// Applies the keys of the program that was added last. `all` are the programs of its table.
pub(super) fn apply(
    mut cluster: Cluster,
    program: TomlEntry<'_>,
    all: &[TomlEntry<'_>],
    source: &mut ScenarioSource,
) -> ParseResult<Cluster> {
    for entry in program.entries("")? {
        cluster = match entry.key {
            "ready" => readiness(cluster, entry, source)?,
            "after" => order(cluster, entry, all)?,
            "restart" => cluster.restart(entry.word()?.parse().map_err(|why: String| entry.mistake(why))?),
            "stop_signal" => {
                let signal = signal_number(&entry.word()?);
                cluster.stop_signal(signal.ok_or_else(|| entry.needs("a signal, such as \"SIGINT\""))?)
            }
            "stop_grace_period" => cluster.stop_grace_period(entry.duration()?),
            "standby" if entry.is_on()? => cluster.standby(),
            "upgrade" => {
                with_command(cluster, entry, source, |cluster, words| Ok(cluster.upgrade_command(words)))?
            }
            "actions" => actions(cluster, entry, source)?,
            _ => cluster,
        };
    }
    let mut awaited =
        all.iter().filter_map(|other| other.get("after")?.get(program.key)?.choice(&CONDITIONS).ok());
    let has_to_complete = awaited.any(|condition| condition == StartCondition::Completed);
    if !program.get("one_shot").map_or(Ok(has_to_complete), TomlEntry::is_on)? {
        return Ok(cluster);
    }
    match ["audit", "standby", "upgrade", "actions"].into_iter().find_map(|key| program.get(key)) {
        Some(entry) => {
            Err(entry.mistake(format!("a one-shot program ends in the boot, so remove its `{}`", entry.key)))
        }
        None => Ok(cluster.one_shot()),
    }
}

fn actions(mut cluster: Cluster, table: TomlEntry<'_>, source: &mut ScenarioSource) -> ParseResult<Cluster> {
    for action in table.entries("{ compact = \"dbctl compact\" }")? {
        if action.key == "wipe" || !matches!(action.key.to_owned().into(), OperatorAction::Run(_)) {
            return Err(
                action.mistake(format!("`{}` cannot name a command; choose another word", action.key))
            );
        }
        cluster =
            with_command(cluster, action, source, |cluster, words| Ok(cluster.action(action.key, words)))?;
    }
    Ok(cluster)
}

fn order(cluster: Cluster, after: TomlEntry<'_>, all: &[TomlEntry<'_>]) -> ParseResult<Cluster> {
    let names = Vec::from_iter(all.iter().map(|program| program.key));
    let Some(table) = after.value.as_table() else {
        let options = Vec::from_iter(names.iter().map(|name| (*name, kept(name))));
        let mut servers = after.elements().into_iter();
        return servers
            .try_fold(cluster, |cluster, server| Ok(cluster.starts_after(server.choice(&options)?)));
    };
    in_order(table).into_iter().try_fold(cluster, |cluster, server| {
        if !names.contains(&server.key) {
            let advice = suggestion(server.key, &names);
            return Err(server.mistake(format!("there is no server `{}`; {advice}", server.key)));
        }
        Ok(cluster.starts_when(kept(server.key), server.choice(&CONDITIONS)?))
    })
}

/// Parses a further command of the program that was added last, and passes its words to `set`.
fn with_command(
    mut cluster: Cluster,
    entry: TomlEntry<'_>,
    source: &mut ScenarioSource,
    set: impl FnOnce(Cluster, Vec<String>) -> ParseResult<Cluster>,
) -> ParseResult<Cluster> {
    let spec = cluster.last();
    let command = ParsedCommand::parse(entry, |path| is_on_node(spec, path), source)?;
    let cluster = set(command.install(cluster), command.words)?;
    cluster.check_executables().map_err(|why| entry.mistake(why))?;
    Ok(cluster)
}

fn readiness(
    mut cluster: Cluster,
    ready: TomlEntry<'_>,
    source: &mut ScenarioSource,
) -> ParseResult<Cluster> {
    if ready.value.as_bool() == Some(false) {
        return Ok(cluster.without_readiness());
    }
    let fields = ready.fields("{ port = 5432 } or { line = \"listening\" }", &keys_of("ready"))?;
    let ambiguous = || ready.needs("either `port` or `line`, or a `command` with its times");
    let command = match fields[..] {
        [port @ TomlEntry { key: "port", .. }] => {
            return Ok(cluster.ready_on_port(port.number(1..=65_535)? as u16));
        }
        [line @ TomlEntry { key: "line", .. }] => return Ok(cluster.ready_on_line(line.text()?)),
        _ => ready.get("command"),
    };
    let set = |cluster: Cluster, check: HealthCheck| {
        let check = fields.iter().try_fold(check, |check, field| match field.key {
            "command" | "inherit" => Ok(check),
            "port" | "line" => Err(ambiguous()),
            "retries" => Ok(check.retries(field.number(1..=u32::MAX.into())? as u32)),
            "start_period" => Ok(check.start_period(field.duration()?)),
            _ if field.duration()?.is_zero() => Err(field.needs("a time above 0")),
            "interval" => Ok(check.interval(field.duration()?)),
            "timeout" => Ok(check.timeout(field.duration()?)),
            _ => Ok(check.start_interval(field.duration()?)),
        })?;
        Ok(cluster.ready_on_command(check))
    };
    let inherits = ready.get("inherit").map_or(Ok(false), TomlEntry::is_on)?;
    let of_image = cluster.last().container.image.as_ref().and_then(|image| image.health_check.clone());
    match (command, of_image) {
        (Some(command), of_image) if inherits => with_command(cluster, command, source, |cluster, words| {
            set(cluster, of_image.unwrap_or_else(|| HealthCheck::docker(&words)).with_command(words))
        }),
        (Some(command), _) => {
            with_command(cluster, command, source, |cluster, words| set(cluster, HealthCheck::new(words)))
        }
        (None, Some(of_image)) => set(cluster, of_image),
        // To Docker, times without a command are no check.
        (None, None) if inherits && ready.get("port").or(ready.get("line")).is_none() => Ok(cluster),
        (None, None) => Err(ambiguous()),
    }
}
