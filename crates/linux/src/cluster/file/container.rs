//! The keys that a program has in common with a container.

use super::commands::{ParsedCommand, words_of};
use super::keys::keys_of;
use super::values::{Mistake, ParseResult, TomlEntry, suggestion};
use crate::Cluster;
use crate::cluster::ProgramSpec;
use crate::cluster::file::source::ScenarioSource;
use crate::cluster::spec::container::is_mountable_device;
use crate::cluster::spec::volumes::VolumeName;
use crate::platform::ProgramMain;
use seedfast_containers::image::ImageReference;
use seedfast_sim::BTreeSet;

/// Applies these keys to the program that was added last.
pub(super) fn apply(
    mut cluster: Cluster,
    program: TomlEntry<'_>,
    source: &mut ScenarioSource,
) -> ParseResult<Cluster> {
    for entry in keys_of("container").into_iter().filter_map(|key| program.get(key)) {
        cluster = match entry.key {
            "image" => image(cluster, entry, source)?,
            "entrypoint" => cluster.entrypoint(words_of(entry)?),
            "working_directory" => cluster.working_directory(entry.text()?),
            "mounts" => {
                let mounts = entry.entries("{ \"/app\" = { from = \"src\" }, \"/tmp\" = \"tmpfs\" }")?;
                mounts.into_iter().try_fold(cluster, |cluster, one| mount(cluster, one, source))?
            }
            "volumes_from" => entry
                .elements()
                .into_iter()
                .try_fold(cluster, |cluster, other| Ok(cluster.volumes_from(other.text()?)))?,
            "read_only" => match entry.value.as_bool() {
                Some(true) => cluster.read_only("/"),
                Some(false) => cluster,
                None => entry
                    .elements()
                    .into_iter()
                    .try_fold(cluster, |cluster, path| Ok(cluster.read_only(path.text()?)))?,
            },
            "init" if entry.is_on()? => cluster.with_init(),
            "init" => cluster,
            "group_add" => entry
                .elements()
                .into_iter()
                .try_fold(cluster, |cluster, group| Ok(cluster.group_add(group.word()?)))?,
            _ => cluster.user(entry.word()?),
        };
        cluster.last().check_container().map_err(|why| entry.mistake(why))?;
    }
    let has_sign =
        |ready: TomlEntry<'_>| ["command", "port", "line"].into_iter().any(|key| ready.get(key).is_some());
    if program.get("ready").is_some_and(|ready| !ready.value.is_table() || has_sign(ready)) {
        // The image's health check is about to be replaced, so its program need not exist.
        cluster.last().ready = None;
    }
    Ok(cluster)
}

/// Returns the key that decides what a program runs.
pub(super) fn command_entry(program: TomlEntry<'_>) -> Option<TomlEntry<'_>> {
    ["command", "entrypoint", "image"].into_iter().find_map(|key| program.get(key))
}

/// Whether the files, the mounts or the image of a program have a relative path.
pub(super) fn is_on_node(spec: &ProgramSpec, path: &str) -> bool {
    let path = spec.directory().join(path);
    spec.own_file(&path).is_some() || spec.container_file(&path).is_some()
}

/// Gives the program that was added last its command.
pub(super) fn set_command(
    mut cluster: Cluster,
    entry: TomlEntry<'_>,
    source: &mut ScenarioSource,
) -> ParseResult<Cluster> {
    let spec = cluster.last();
    let entrypoint = spec.entrypoint().to_vec();
    let words = words_of(entry)?;
    // Behind an entry point, the first word may be any argument, such as `--dir=/data`.
    let is_own_program =
        words.first().is_some_and(|word| word.starts_with("./") && source.fetch(&word[2..]).is_ok());
    if !entrypoint.is_empty() && !is_own_program {
        return Ok(if words.is_empty() { cluster.entrypoint(entrypoint) } else { cluster.args(words) });
    }
    let is_in_volume = words.first().is_some_and(|word| {
        spec.may_receive(&spec.directory().join(word))
            && source.fetch_beginning(super::programs::plain(word), 1).is_err()
    });
    let command = ParsedCommand::parse(entry, |path| is_in_volume || is_on_node(spec, path), source)?;
    spec.main = ProgramMain::Executable(command.words[0].clone());
    Ok(command.install(cluster).args(&command.words[1..]))
}

pub(super) fn image(
    cluster: Cluster,
    entry: TomlEntry<'_>,
    source: &mut ScenarioSource,
) -> ParseResult<Cluster> {
    let mut fields =
        if entry.value.is_table() { entry.fields("", &["name", "built", "alias"])? } else { vec![entry] };
    fields.retain(|field| field.key != "alias");
    let alias = entry.get("alias").map(TomlEntry::text).transpose()?;
    let reference = match fields[..] {
        [name @ TomlEntry { key: "name", .. }] => ImageReference::Name(name.text()?),
        [name @ TomlEntry { key: "built", .. }] => ImageReference::Built(name.text()?),
        _ => ImageReference::PathOrName(entry.text()?),
    };
    source.add_name(reference.text());
    let mut cluster =
        cluster.load_image(reference, alias, source.directory(), source.pinned_image(reference.text()));
    if let Some(image) = &cluster.last().container.image {
        source.pin_image(&image.name, &image.digest);
    }
    Ok(cluster)
}

fn mount(cluster: Cluster, entry: TomlEntry<'_>, source: &mut ScenarioSource) -> ParseResult<Cluster> {
    source.add_name(entry.key);
    let is_on = |key| entry.get(key).map_or(Ok(false), TomlEntry::is_on);
    match (entry.value.as_str(), entry.get("from")) {
        (Some("volume"), _) => Ok(cluster.volume(entry.key)),
        (Some("empty"), _) => Ok(cluster.empty_volume(entry.key)),
        (Some("tmpfs"), _) => Ok(cluster.tmpfs(entry.key)),
        (_, Some(from)) => {
            entry.fields("", &["from", "shared", "empty"])?;
            let path = source.directory().join(from.text()?);
            if is_mountable_device(&path) {
                return Ok(cluster.mount(path, entry.key));
            }
            if is_on("empty")? {
                let cluster = cluster.empty_volume(entry.key);
                return Ok(if is_on("shared")? {
                    cluster.share(entry.key, VolumeName::of_machine(&path))
                } else {
                    cluster
                });
            }
            if !(path.is_file() || path.is_dir()) {
                return Err(from.mistake(format!(
                    "{} is neither a file nor a directory; create it, or remove its mount",
                    path.display()
                )));
            }
            super::secrets::examine_mount(from.text()?, source);
            Ok(if is_on("shared")? {
                cluster.shared_mount(path, entry.key)
            } else {
                cluster.mount(path, entry.key)
            })
        }
        _ => {
            let forms = "{ from = \"PATH\" }, { volume = \"NAME\" }, \"volume\", \"empty\" or \"tmpfs\"";
            let name = entry.get("volume").ok_or_else(|| entry.needs(forms))?.text()?;
            entry.fields("", &["volume", "empty"])?;
            source.add_name(name);
            Ok(if is_on("empty")? {
                cluster.empty_shared_volume(name, entry.key)
            } else {
                cluster.shared_volume(name, entry.key)
            })
        }
    }
}

/// Checks what concerns the mounts of several programs.
pub(super) fn check_volumes(cluster: &Cluster, tables: &[TomlEntry<'_>]) -> ParseResult<()> {
    let programs = Vec::from_iter(tables.iter().flat_map(|table| table.entries("").unwrap_or_default()));
    let offset = |is_named: &dyn Fn(&str) -> bool, key| {
        let mut named = programs.iter().filter(|program| is_named(program.key));
        named.find_map(|program| program.get(key)).map_or(0, |entry| entry.offset)
    };
    let mounts = cluster.mounts().map_err(|what| Mistake {
        offset: offset(&|name| what.contains(&format!("`{name}`")), "volumes_from"),
        what,
    })?;
    let named = mounts.uses.iter().filter_map(|one| match &one.spec.name {
        Some(VolumeName::Named(path)) => Some((one, path.iter().next()?.to_str()?)),
        _ => None,
    });
    // A misspelt name would give a test an empty volume of its own, in which it finds nothing wrong.
    for (one, name) in named.clone().filter(|(one, _)| !one.program.role.is_in_boot()) {
        let others = named.clone().filter(|(other, _)| !std::ptr::eq(*other, one));
        let others = BTreeSet::from_iter(others.map(|(_, name)| name));
        if !others.is_empty() && !others.contains(name) {
            let what = format!(
                "no other node mounts the volume `{name}`; {}",
                suggestion(name, &Vec::from_iter(others))
            );
            return Err(Mistake { offset: offset(&|name| name == one.program.name, "mounts"), what });
        }
    }
    Ok(())
}
