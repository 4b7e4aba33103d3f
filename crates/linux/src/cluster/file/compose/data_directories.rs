//! Keeps the data directory of a service on its own disk, where faults reach it.
//!
//! A project often binds `.:/app` for its sources and `./pg:/var/lib/postgresql/data` for its database. The first contains
//! the second only by accident. If they were shared, no power loss would test the database.

use super::tables::{ComposeOrigins, program_name};
use crate::Cluster;
use crate::cluster::file::source::ScenarioSource;
use crate::cluster::file::values::in_order;
use crate::cluster::spec::volumes::{MountSpec, MountUse, VolumeName};
use seedfast_containers::compose::ComposeProject;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use toml::de::DeTable;

/// A mount that contains a data directory.
struct EnclosingMount {
    program: &'static str,
    target: String,
    /// The path at which it shows that directory.
    alias: PathBuf,
}

fn is_for_data(mount: &MountUse<'_>) -> bool {
    let target = Path::new(&mount.spec.mount.path);
    let is_usual = target.ends_with("data") || target.starts_with("/var/lib");
    let is_declared = mount.program.image_volumes().any(|volume| target.starts_with(volume.mount.path));
    (is_usual || is_declared) && !mount.is_read_only && !mount.is_file()
}

/// Returns the mounts that overlap with a data directory, if there are any and each is one of the whole project.
fn enclosing_mounts(
    cluster: &Cluster,
    program: &str,
    target: &str,
    compose_file: &Path,
) -> Option<Vec<EnclosingMount>> {
    let mut uses = cluster.mounts().ok()?.uses;
    let is_meant = |one: &MountUse<'_>| one.program.name == program && one.spec.mount.path == target;
    let data = uses.remove(uses.iter().position(|one| is_meant(one) && is_for_data(one))?);
    let VolumeName::Machine(compose_file) = VolumeName::of_machine(compose_file) else { return None };
    let mut enclosing = Vec::new();
    for other in &uses {
        if data.path_of(other).is_some() {
            return None;
        }
        let Some(alias) = other.path_of(&data) else { continue };
        let is_project =
            matches!(&other.spec.name, Some(VolumeName::Machine(top)) if compose_file.starts_with(top));
        // Services that have the directory at the same path probably run the same code on it.
        if !is_project || alias == Path::new(target) {
            return None;
        }
        enclosing.push(EnclosingMount {
            program: other.program.name,
            target: other.spec.mount.path.clone(),
            alias,
        });
    }
    (!enclosing.is_empty()).then_some(enclosing)
}

fn mount_of<'a>(cluster: &'a mut Cluster, program: &str, target: &str) -> &'a mut MountSpec {
    let program = cluster.programs.iter_mut().find(|spec| spec.name == program);
    program
        .and_then(|program| program.container.mount_at(target))
        .expect("the program has declared this mount")
}

/// Whether the cluster file has replaced a mount of a service.
fn is_overridden(document: &DeTable<'_>, program: &str, target: &str) -> bool {
    let servers = in_order(document).into_iter().find(|entry| entry.key == "server");
    let mount = servers.and_then(|servers| servers.get(program)?.get("mounts")?.get(target));
    mount.is_some_and(|mount| !ComposeOrigins::has(mount.offset))
}

/// Ends the sharing of each data directory, and returns them as `PROGRAM:TARGET`.
pub(super) fn detach(
    cluster: &mut Cluster,
    project: &ComposeProject,
    document: &DeTable<'_>,
    source: &ScenarioSource,
) -> BTreeSet<String> {
    let mut detached = BTreeSet::new();
    for service in &project.services {
        let program = program_name(&service.name);
        for mount in service.mounts.iter().filter(|mount| !is_overridden(document, &program, &mount.target)) {
            let compose_file = source.directory().join(mount.place.file());
            let Some(enclosing) = enclosing_mounts(cluster, &program, &mount.target, &compose_file) else {
                continue;
            };
            for outer in enclosing {
                mount_of(cluster, outer.program, &outer.target).detached.push(outer.alias);
            }
            mount_of(cluster, &program, &mount.target).name = None;
            detached.insert(format!("{program}:{}", mount.target));
        }
    }
    detached
}
