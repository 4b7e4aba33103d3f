//! Spells a service in the keys of a cluster file.

use super::source::portable;
use crate::cluster::file::source::ScenarioSource;
use crate::cluster::file::values::Mistake;
use seedfast_containers::compose::{
    ComposePlace, ComposeService, ServiceHealthCheck, ServiceMount, ServiceMountSource,
};
use std::collections::BTreeMap;
use std::time::Duration;
use toml::Spanned;
use toml::de::{DeString, DeValue};

/// The offset of the first place in a Compose file. No cluster file is as long.
const FIRST_OFFSET: usize = 1 << 48;
/// Docker's default, which differs from ours.
const STOP_GRACE_PERIOD: Duration = Duration::from_secs(10);

type TomlPair = (Spanned<DeString<'static>>, Spanned<DeValue<'static>>);

/// The places in Compose files for which the offsets of generated values stand.
#[derive(Default)]
pub(in crate::cluster::file) struct ComposeOrigins(Vec<ComposePlace>);

pub(super) fn program_name(service: &str) -> String {
    service.to_lowercase().replace('.', "-")
}

fn text(text: impl ToString) -> DeValue<'static> {
    DeValue::String(text.to_string().into())
}

fn time(time: Duration) -> String {
    humantime::format_duration(time).to_string()
}

fn table(pairs: Vec<TomlPair>) -> DeValue<'static> {
    DeValue::Table(pairs.into_iter().collect())
}

/// Creates values that stem from one place.
#[derive(Clone, Copy)]
struct ValueOrigin(usize);

impl ValueOrigin {
    fn pair(self, key: &str, value: DeValue<'static>) -> TomlPair {
        (Spanned::new(self.0..self.0, key.to_owned().into()), Spanned::new(self.0..self.0, value))
    }

    fn list(self, key: &str, elements: Vec<DeValue<'static>>) -> TomlPair {
        self.pair(
            key,
            DeValue::Array(elements.into_iter().map(|one| Spanned::new(self.0..self.0, one)).collect()),
        )
    }

    fn words(self, key: &str, words: &[String]) -> TomlPair {
        self.list(key, words.iter().map(text).collect())
    }

    fn texts(self, key: &str, entries: BTreeMap<String, String>) -> TomlPair {
        self.pair(key, table(entries.iter().map(|(key, value)| self.pair(key, text(value))).collect()))
    }

    fn ready(self, check: &ServiceHealthCheck) -> TomlPair {
        let mut fields = vec![self.pair("inherit", DeValue::Boolean(true))];
        match &check.command {
            Some(words) if words.is_empty() => return self.pair("ready", DeValue::Boolean(false)),
            Some(words) => fields.push(self.words("command", words)),
            None => {}
        }
        fields.extend(check.times.iter().map(|(key, value)| self.pair(key, text(time(*value)))));
        fields.extend(check.retries.map(|retries| self.pair("retries", text(retries))));
        self.pair("ready", table(fields))
    }

    /// Returns an entry of `mounts` or, for a secret or a config, of `files`.
    fn mount(self, service: &str, mount: &ServiceMount, source: &mut ScenarioSource) -> TomlPair {
        let from = |path: String| table(vec![self.pair("from", text(path))]);
        let flag = |key, is_on| self.pair(key, DeValue::Boolean(is_on));
        let value = match &mount.source {
            ServiceMountSource::Tmpfs => text("tmpfs"),
            ServiceMountSource::Volume { name: Some(name), copies_image } => {
                table(vec![self.pair("volume", text(name)), flag("empty", !copies_image)])
            }
            ServiceMountSource::Volume { copies_image, .. } => {
                text(if *copies_image { "volume" } else { "empty" })
            }
            ServiceMountSource::Bind { path, may_be_absent } => {
                let on_machine = portable(path, source);
                let found = Vec::from_iter(
                    source.directory().join(&on_machine).exists().then(|| "exists".to_owned()),
                );
                // A replay must not take sources that it lacks for a new directory.
                let is_absent = source.answer(&format!("mount {service}:{}", mount.target), found).is_empty();
                let is_empty = is_absent && *may_be_absent;
                table(vec![
                    self.pair("from", text(on_machine)),
                    flag("shared", true),
                    flag("empty", is_empty),
                ])
            }
            ServiceMountSource::File(path) => from(portable(path, source)),
            ServiceMountSource::Text(contents) => {
                if mount.is_secret {
                    source.conceal(None, contents);
                }
                text(contents)
            }
        };
        self.pair(&mount.target, value)
    }
}

impl ComposeOrigins {
    /// Whether an offset stands for a place in a Compose file.
    pub(super) fn has(offset: usize) -> bool {
        offset >= FIRST_OFFSET
    }

    fn at(&mut self, place: &ComposePlace) -> ValueOrigin {
        self.0.push(place.clone());
        ValueOrigin(FIRST_OFFSET + self.0.len() - 1)
    }

    pub(super) fn mistake(&mut self, place: &ComposePlace, what: String) -> Mistake {
        Mistake { offset: self.at(place).0, what }
    }

    /// Returns the place of a mistake, if that is in a Compose file.
    pub(in crate::cluster::file) fn place(&self, offset: usize) -> Option<&ComposePlace> {
        self.0.get(offset.checked_sub(FIRST_OFFSET)?)
    }

    /// Returns the name and the table of a service.
    pub(super) fn server(&mut self, service: &ComposeService, source: &mut ScenarioSource) -> TomlPair {
        let ComposeService { process, lifecycle, names, .. } = service;
        let mut files = Vec::new();
        let mut mounts = Vec::new();
        for mount in &service.mounts {
            let is_file = matches!(mount.source, ServiceMountSource::File(_) | ServiceMountSource::Text(_));
            let entries = if is_file { &mut files } else { &mut mounts };
            entries.push(self.at(&mount.place).mount(&service.name, mount, source));
        }
        let mut at = |key| self.at(service.place(key));
        let kind = if service.is_built { "built" } else { "name" };
        let mut image = BTreeMap::from([(kind.to_owned(), service.image.clone())]);
        image.extend(service.podman_image.clone().map(|name| ("alias".to_owned(), name)));
        let after =
            lifecycle.depends_on.iter().map(|(other, until)| (program_name(other), (*until).to_owned()));
        let hosts = names.extra_hosts.iter().map(|(name, address)| (name.clone(), address.to_string()));
        let container = format!("{}{{ordinal}}", names.container_prefix);
        let grace = lifecycle.stop_grace_period.unwrap_or(STOP_GRACE_PERIOD);
        let read_only = service.mounts.iter().filter(|mount| mount.is_read_only).map(|mount| &*mount.target);
        let read_only = read_only.chain(service.is_read_only.then_some("/")).map(text);
        let volumes_from = service
            .volumes_from
            .iter()
            .map(|(other, is_read_only)| text(program_name(other) + if *is_read_only { ":ro" } else { "" }));
        let mut keys = vec![
            at("image").texts("image", image),
            at("init").pair("init", DeValue::Boolean(process.has_init)),
            at("group_add").words("group_add", &process.added_groups),
            at("deploy").pair("instances", text(service.replicas)),
            at("environment").texts("env", process.environment.clone()),
            at("secrets").list("files", vec![table(files)]),
            at("volumes").pair("mounts", table(mounts)),
            at("volumes_from").list("volumes_from", volumes_from.collect()),
            at("read_only").list("read_only", read_only.collect()),
            at("depends_on").texts("after", after.collect()),
            at("restart").pair("restart", text(&lifecycle.restart)),
            at("stop_grace_period").pair("stop_grace_period", text(time(grace))),
            at("networks").list("aliases", names.aliases.iter().chain([&container]).map(text).collect()),
            at("extra_hosts").texts("extra_hosts", hosts.collect()),
        ];
        keys.extend(process.entrypoint.as_ref().map(|words| at("entrypoint").words("entrypoint", words)));
        keys.extend(process.command.as_ref().map(|words| at("command").words("command", words)));
        keys.extend(lifecycle.health_check.as_ref().map(|check| at("healthcheck").ready(check)));
        for (theirs, ours, value) in [
            ("user", "user", &process.user),
            ("working_dir", "working_directory", &process.directory),
            ("hostname", "hostname", &names.host_name),
            ("stop_signal", "stop_signal", &lifecycle.stop_signal),
        ] {
            keys.extend(value.as_ref().map(|value| at(theirs).pair(ours, text(value))));
        }
        at("").pair(&program_name(&service.name), table(keys))
    }
}
