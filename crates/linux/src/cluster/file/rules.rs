//! The key `spare`, and the tables `[roles]` and `[rules]`.

use super::judges::{programs, selector};
use super::keys::keys_of;
use super::values::{ParseResult, TomlEntry, in_order, suggestion};
use super::{FAMILIES, PROGRAM_FAMILIES};
use crate::Cluster;
use seedfast_harness::judges::LineSelector;
use seedfast_harness::rules::{FaultRole, FaultRule, FaultShape};
use seedfast_harness::sampler::generic::FaultFamily;
use seedfast_sim::Scenario;
use std::ops::RangeInclusive;
use std::time::Duration;

const EXAMPLE: &str = "{ fault = \"crashes\", every = \"2s\" }";

#[derive(Clone, Copy)]
enum NamedFault {
    Family(FaultFamily),
    Shape(FaultShape),
}

/// Checks that a name is that of a program, a host or a role.
fn target<'a>(cluster: &Cluster, entry: TomlEntry<'_>, name: &'a str) -> ParseResult<&'a str> {
    let hosts = cluster.node_names();
    let mut known = Vec::from_iter(cluster.programs.iter().map(|program| program.name));
    known.extend(cluster.faults.book.roles.iter().map(|(role, _)| role.as_str()));
    known.extend(hosts.iter().map(String::as_str));
    if known.contains(&name) {
        return Ok(name);
    }
    Err(entry
        .mistake(format!("`{name}` is no program, host or entry of [roles]; {}", suggestion(name, &known))))
}

/// Gives a mistake that the last addition has made its line.
pub(super) fn checked(cluster: Cluster, entry: TomlEntry<'_>) -> ParseResult<Cluster> {
    cluster
        .fault_surface()
        .check()
        .and_then(|()| cluster.check_actions())
        .map_err(|why| entry.mistake(why))?;
    Ok(cluster)
}

pub(super) fn spare(mut cluster: Cluster, entry: TomlEntry<'_>) -> ParseResult<Cluster> {
    let Some(table) = entry.value.as_table() else {
        for name in entry.elements() {
            let name = target(&cluster, name, name.text()?)?;
            cluster = cluster.spare(name, FAMILIES.map(|(_, family)| family));
        }
        return Ok(cluster);
    };
    for spared in in_order(table) {
        let name = target(&cluster, spared, spared.key)?;
        for family in spared.elements() {
            if let Some(name) = family.value.as_str().filter(|name| PROGRAM_FAMILIES.contains(name)) {
                let advice = match name {
                    "resets" => "spare it `messages`, which includes them",
                    "slow_threads" => "spare it `pauses`, which includes them",
                    _ => "leave it out for all with `without`",
                };
                return Err(family.mistake(format!("a program cannot be spared `{name}` alone: {advice}")));
            }
            cluster = cluster.spare(name, [family.choice(&FAMILIES)?]);
        }
    }
    Ok(cluster)
}

pub(super) fn add_role(cluster: Cluster, entry: TomlEntry<'_>) -> ParseResult<Cluster> {
    let role = if let Some(line) = entry.get("line") {
        entry.fields("", &keys_of("role"))?;
        let watched = programs(&cluster, entry)?;
        let lines = |key| {
            selector(&cluster, key).map(|all| watched.iter().copied().fold(all, LineSelector::in_program))
        };
        entry
            .get("until")
            .map(lines)
            .transpose()?
            .into_iter()
            .fold(FaultRole::new(lines(line)?), FaultRole::until)
    } else if entry.get("until").is_some() {
        return Err(entry.needs("a `line` beside its `until`"));
    } else {
        FaultRole::new(selector(&cluster, entry)?)
    };
    checked(cluster.role(entry.key, role), entry)
}

/// Adds rules under the keys of their entries. All are checked at once, because a script may have many thousands.
pub(super) fn add_rules(mut cluster: Cluster, entries: &[TomlEntry<'_>]) -> ParseResult<Cluster> {
    let earlier = cluster.faults.book.rules.len();
    for entry in entries {
        let rule = read_rule(&cluster, *entry)?;
        cluster = cluster.rule(entry.key, rule);
    }
    let surface = cluster.fault_surface();
    for (entry, (name, rule)) in entries.iter().zip(&cluster.faults.book.rules[earlier..]) {
        let result = surface.check_rule(name, rule).and_then(|()| cluster.check_action(&surface, name, rule));
        result.map_err(|why| entry.mistake(why))?;
    }
    drop(surface);
    match entries.first() {
        Some(first) => checked(cluster, *first),
        None => Ok(cluster),
    }
}

fn read_rule(cluster: &Cluster, entry: TomlEntry<'_>) -> ParseResult<FaultRule> {
    if let Some(shape) = entry.get("shape") {
        return Err(shape.mistake("a shape takes the place of its family, as in fault = \"bridge\""));
    }
    let fields = entry.fields(EXAMPLE, &keys_of("rule"))?;
    if entry.get("when").is_some() && entry.get("when_file").is_some() {
        return Err(entry.needs("either `when` or `when_file`"));
    }
    let mut rule = match (entry.get("fault"), entry.get("action")) {
        (Some(faults), None) => of_faults(faults)?,
        (None, Some(action)) => FaultRule::action(action.text()?),
        _ => return Err(entry.needs(&format!("a `fault`, as in {EXAMPLE}, or else an `action`"))),
    };
    for field in fields {
        rule = steer(cluster, rule, field)?;
    }
    Ok(rule)
}

pub(super) fn of_faults(entry: TomlEntry<'_>) -> ParseResult<FaultRule> {
    let mut options = Vec::from_iter(FAMILIES.map(|(name, family)| (name, NamedFault::Family(family))));
    options.extend(FaultShape::NAMED.iter().map(|(name, shape)| (*name, NamedFault::Shape(*shape))));
    options.push(("resets", NamedFault::Shape(FaultShape::Reset)));
    let mut whole = Vec::new();
    let mut shapes = Vec::new();
    for name in entry.elements() {
        match name.choice(&options)? {
            NamedFault::Family(family) => whole.push(family),
            NamedFault::Shape(shape) => shapes.push(shape),
        }
    }
    Ok(whole.into_iter().fold(FaultRule::new(shapes), FaultRule::or_family))
}

/// Applies a key that says whom a rule strikes, when, or for how long. Any other key changes nothing.
pub(super) fn steer(cluster: &Cluster, rule: FaultRule, field: TomlEntry<'_>) -> ParseResult<FaultRule> {
    Ok(match field.key {
        "file" => rule.file(field.text()?),
        "on" if field.elements().is_empty() => return Err(field.needs("a program, a host or a role")),
        "on" => field
            .elements()
            .into_iter()
            .try_fold(rule, |rule, on| Ok(rule.on(target(cluster, on, on.text()?)?)))?,
        "every" => rule.every(field.duration()?),
        "at" if field.value.as_str() == Some("end") => rule.at_end(),
        "at" => rule.at(field.duration()?),
        "at_most" => rule.at_most(field.number(1..=10_000)? as usize),
        "lasts" => rule.lasts(range(field)?),
        "when" => rule.when(selector(cluster, field)?),
        "when_file" => rule.when_file(field.text()?),
        "delay" => rule.delay(range(field)?),
        _ => rule,
    })
}

fn range(entry: TomlEntry<'_>) -> ParseResult<RangeInclusive<Duration>> {
    match entry.elements()[..] {
        [only] => Ok(only.duration()?..=only.duration()?),
        [least, most] => Ok(least.duration()?..=most.duration()?),
        _ => Err(entry.needs("a time, or the shortest and the longest, such as [\"100ms\", \"5s\"]")),
    }
}
