//! The keys that a program has in common with a container.

use super::commands::{ParsedCommand, words_of};
use super::keys::keys_of;
use super::values::{ParseResult, TomlEntry};
use crate::Cluster;
use crate::cluster::ProgramSpec;
use crate::platform::ProgramMain;
use seedfast_campaign::scenario_files::ScenarioSource;
use seedfast_containers::image::ImageReference;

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
            "read_only" => match entry.value.as_bool() {
                Some(true) => cluster.read_only("/"),
                Some(false) => cluster,
                None => entry
                    .elements()
                    .into_iter()
                    .try_fold(cluster, |cluster, path| Ok(cluster.read_only(path.text()?)))?,
            },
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
    let command = ParsedCommand::parse(entry, |path| is_on_node(spec, path), source)?;
    spec.main = ProgramMain::Executable(command.words[0].clone());
    Ok(command.install(cluster).args(&command.words[1..]))
}

fn image(cluster: Cluster, entry: TomlEntry<'_>, source: &mut ScenarioSource) -> ParseResult<Cluster> {
    let fields = if entry.value.is_table() { entry.fields("", &["name", "built"])? } else { vec![entry] };
    let reference = match fields[..] {
        [name @ TomlEntry { key: "name", .. }] => ImageReference::Name(name.text()?),
        [name @ TomlEntry { key: "built", .. }] => ImageReference::Built(name.text()?),
        _ => ImageReference::PathOrName(entry.text()?),
    };
    source.add_name(reference.text());
    let mut cluster =
        cluster.load_image(reference, source.directory(), source.pinned_image(reference.text()));
    if let Some(image) = &cluster.last().container.image {
        source.pin_image(&image.name, &image.digest);
    }
    Ok(cluster)
}

fn mount(cluster: Cluster, entry: TomlEntry<'_>, source: &mut ScenarioSource) -> ParseResult<Cluster> {
    source.add_name(entry.key);
    match (entry.value.as_str(), entry.get("from")) {
        (Some("volume"), _) => Ok(cluster.volume(entry.key)),
        (Some("empty"), _) => Ok(cluster.empty_volume(entry.key)),
        (Some("tmpfs"), _) => Ok(cluster.tmpfs(entry.key)),
        (_, Some(from)) => {
            entry.fields("", &["from"])?;
            let path = source.directory().join(from.text()?);
            if !(path.is_file() || path.is_dir()) {
                return Err(from.mistake(format!(
                    "{} is neither a file nor a directory; create it, or remove its mount",
                    path.display()
                )));
            }
            super::secrets::examine_mount(from.text()?, source);
            Ok(cluster.mount(path, entry.key))
        }
        _ => Err(entry.needs("{ from = \"PATH\" }, \"volume\", \"empty\" or \"tmpfs\"")),
    }
}
