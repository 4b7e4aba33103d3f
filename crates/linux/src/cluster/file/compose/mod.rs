//! The key `compose`. Each service becomes a table `[server.NAME]`, which the one in the cluster file overrides.

mod data_directories;
mod problems;
mod source;
mod tables;

use super::keys::keys_of;
use super::values::{Mistake, ParseResult, TomlEntry, in_order, suggestion};
use crate::Cluster;
use crate::cluster::file::source::ScenarioSource;
use crate::cluster::spec::volumes::VolumeName;
use crate::kernel::settings::container::MountBoundary;
pub(super) use problems::report;
use seedfast_containers::compose::{
    ComposePlace, ComposeProject, ComposeRequest, ComposeService, ServiceMountSource, examine,
};
use source::ProjectSource;
use std::collections::BTreeSet;
use std::io::Write;
use std::time::Duration;
pub(super) use tables::ComposeOrigins;
use tables::program_name;
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// The warm-up if a service has no health check. An entry script may install a database in it.
const WARM_UP: Duration = Duration::from_secs(10);

fn request(entry: TomlEntry<'_>) -> ParseResult<ComposeRequest> {
    let keys = keys_of("compose");
    let fields = if entry.value.is_table() { entry.fields("", &keys)? } else { vec![entry] };
    let mut request = ComposeRequest::default();
    for field in fields {
        let texts = field.elements().into_iter().map(|element| element.text().map(str::to_owned));
        let texts = texts.collect::<ParseResult<_>>()?;
        match field.key {
            "profiles" => request.profiles = texts,
            "env_file" => request.env_files = texts,
            "name" => request.name = Some(field.text()?.to_owned()),
            "without" => request.without = texts,
            "ignore" => request.ignored_keys = texts,
            _ => {
                request.files = texts;
                request.finds_override = field.value.is_str();
            }
        }
    }
    if request.files.is_empty() {
        Err(entry.needs("a `file`, such as \"compose.yaml\""))
    } else {
        Ok(request)
    }
}

/// Adds the services of the document's Compose project to its servers, and returns that project, if it has one.
pub(super) fn expand(
    document: &mut DeTable<'_>,
    source: &mut ScenarioSource,
    origins: &mut ComposeOrigins,
) -> ParseResult<Option<ComposeProject>> {
    let entries = in_order(document);
    let find = |key| entries.iter().copied().find(|entry| entry.key == key);
    let Some(entry) = find("compose") else {
        return find("omit")
            .map_or(Ok(None), |omit| Err(omit.needs("the key `compose`, whose services it concerns")));
    };
    let mut request = request(entry)?;
    request.omissions = find("omit")
        .into_iter()
        .flat_map(TomlEntry::elements)
        .map(problems::omission)
        .collect::<ParseResult<_>>()?;
    let project = examine(&request, &mut ProjectSource(source));
    let mut project = project.map_err(|error| {
        if error.place == ComposePlace::default() {
            entry.mistake(error.what)
        } else {
            origins.mistake(&error.place, error.what)
        }
    })?;
    project.services.iter().for_each(|service| add_names(service, source));
    let overrides = find("server").map_or(Ok(Vec::new()), |servers| servers.entries("[server.NAME]"))?;
    project.problems.retain(|problem| !problems::is_overridden(problem, &overrides));
    problems::remove_refused_mounts(&mut project);
    if project.problems.is_empty() {
        check_names(&project, &overrides, origins)?;
    }
    note("keys without effect in a simulation", &project.irrelevant_keys);
    note("variables that are not set, and so are empty", &project.unset_variables);
    let mut servers = DeTable::new();
    for service in &project.services {
        let (name, mut table) = origins.server(service, source);
        if let Some(DeValue::Table(own)) = document.get_mut("server").map(Spanned::get_mut) {
            for key in [service.name.as_str(), name.get_ref().as_ref()] {
                own.remove(key).into_iter().for_each(|own| merge(&mut table, own));
            }
        }
        servers.insert(name, table);
    }
    let mut servers = Spanned::new(0..0, DeValue::Table(servers));
    document.remove("server").into_iter().for_each(|own| merge(&mut servers, own));
    document.insert(Spanned::new(0..0, "server".into()), servers);
    if project.problems.is_empty() {
        Ok(Some(project))
    } else {
        Err(report(project.problems, None, document, source, origins))
    }
}

/// Keeps what errors and remedies say of a service from being masked.
fn add_names(service: &ComposeService, source: &ScenarioSource) {
    source.add_name(&program_name(&service.name));
    source.add_name(&service.image);
    service.names.aliases.iter().for_each(|alias| source.add_name(alias));
    for mount in &service.mounts {
        source.add_name(&mount.target);
        if let ServiceMountSource::Volume { name: Some(origin), .. }
        | ServiceMountSource::Bind { path: origin, .. } = &mount.source
        {
            source.add_name(origin);
        }
    }
}

fn note(what: &str, items: &BTreeSet<String>) {
    if !items.is_empty() {
        let _ = writeln!(std::io::stderr(), "compose: {what}: {}", Vec::from_iter(items.clone()).join(", "));
    }
}

fn check_names(
    project: &ComposeProject,
    overrides: &[TomlEntry<'_>],
    origins: &mut ComposeOrigins,
) -> Result<(), Mistake> {
    let mut programs = BTreeSet::new();
    if let Some(service) =
        project.services.iter().find(|service| !programs.insert(program_name(&service.name)))
    {
        let what = format!("two services would be the program `{}`: rename one", program_name(&service.name));
        return Err(origins.mistake(service.place(""), what));
    }
    let is_stray = |table: &&TomlEntry<'_>| {
        !programs.contains(&program_name(table.key)) && super::container::command_entry(**table).is_none()
    };
    overrides.iter().find(is_stray).map_or(Ok(()), |table| {
        let advice = suggestion(table.key, &Vec::from_iter(programs.iter().map(String::as_str)));
        Err(table.mistake(format!("`{}` has no `command`, and is no active service; {advice}", table.key)))
    })
}

/// Applies a table of the cluster file. Variables, files, mounts and names are added, and other keys are replaced.
fn merge<'a>(base: &mut Spanned<DeValue<'a>>, own: Spanned<DeValue<'a>>) {
    let span = own.span();
    match (base.get_mut(), own.into_inner()) {
        (DeValue::Table(base), DeValue::Table(own)) => {
            for (key, mut value) in own {
                let name: &str = key.get_ref();
                let is_extended = ["env", "files", "mounts", "aliases", "extra_hosts"].contains(&name);
                if let Some(mut former) = base.remove(name).filter(|_| is_extended) {
                    merge(&mut former, value);
                    value = former;
                }
                base.insert(key, value);
            }
        }
        (DeValue::Array(base), DeValue::Array(own)) => own.into_iter().for_each(|element| base.push(element)),
        (DeValue::Array(base), own) => base.push(Spanned::new(span, own)),
        (_, own) => *base = Spanned::new(span, own),
    }
}

/// Sets what differs for containers, unless the document has its own setting.
pub(super) fn finish(
    mut cluster: Cluster,
    project: &ComposeProject,
    document: &DeTable<'_>,
    source: &ScenarioSource,
) -> Cluster {
    let mut knows_boot = true;
    for service in &project.services {
        let name = program_name(&service.name);
        let program = cluster.programs.iter_mut().find(|program| program.name == name);
        let program = program.expect("each service has become a server");
        let check = service.lifecycle.health_check.iter().flat_map(|check| &check.command);
        let words = service.process.command.iter().chain(check).flatten();
        program.verbatim = words.chain(service.process.environment.values()).cloned().collect();
        knows_boot &= program.ready.is_some();
        program.container.is_service = true;
        for mount in &service.mounts {
            if let Some(spec) = program.container.mount_at(&mount.target) {
                spec.mount.boundary = MountBoundary::Strict;
            }
        }
    }
    let detached = data_directories::detach(&mut cluster, project, document, source);
    note(
        "data directories that faults reach, and whose changes the mounts of the whole project do not show",
        &detached,
    );
    let shared = cluster.mounts().into_iter().flat_map(|mounts| mounts.shared).map(|name| match name {
        VolumeName::Named(path) | VolumeName::Machine(path) => {
            source::portable(&path.to_string_lossy(), source)
        }
        VolumeName::Anonymous(name) => name,
    });
    note("shared volumes", &shared.collect());
    if !knows_boot && !document.contains_key("warm_up") {
        cluster = cluster.warm_up(WARM_UP);
    }
    // Only on the network of the host do containers reach each other through loopback.
    let shares_loopback = project.services.iter().any(|service| service.names.uses_host_network);
    if !shares_loopback && !document.contains_key("strict_loopback") {
        cluster = cluster.strict_loopback();
    }
    if document.contains_key("boot_once") { cluster } else { cluster.boot_once() }
}
