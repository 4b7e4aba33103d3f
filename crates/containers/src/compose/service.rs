//! A service, after all files are merged. What is `None` is left to its image.

use super::keys::check_known;
use super::mounts::{self, ServiceMount};
use super::project::{ProjectLoader, ServiceScope, definition, replicas};
use super::words::split_command;
use super::yaml::{YamlNode, YamlValue};
use super::{ComposePlace, ComposeResult};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

/// The address that Docker gives `host-gateway`. No node has it.
const HOST_GATEWAY: &str = "172.17.0.1";

/// One or more equal containers.
#[derive(Debug)]
#[non_exhaustive]
pub struct ComposeService {
    /// Its key in `services`.
    pub name: String,
    /// The name of its image, which for `build` is the one that Compose gives it.
    pub image: String,
    /// The name that podman-compose gives the image, if that differs.
    pub podman_image: Option<String>,
    /// Whether Compose builds the image.
    pub is_built: bool,
    /// The number of containers, at least 1.
    pub replicas: u32,
    /// What each runs.
    pub process: ServiceProcess,
    /// When each starts and stops.
    pub lifecycle: ServiceLifecycle,
    /// Its names in the network.
    pub names: ServiceNames,
    /// Its volumes, bind mounts, configs and secrets.
    pub mounts: Vec<ServiceMount>,
    /// The services whose volumes it has too, each with whether it can only read them.
    pub volumes_from: Vec<(String, bool)>,
    /// Whether it can write only to its mounts.
    pub is_read_only: bool,
    node: YamlNode,
}

/// The first process of a container.
#[derive(Debug)]
#[non_exhaustive]
pub struct ServiceProcess {
    /// The words before the command.
    pub entrypoint: Option<Vec<String>>,
    /// The words of the command.
    pub command: Option<Vec<String>>,
    /// The variables of `env_file` and `environment`.
    pub environment: BTreeMap<String, String>,
    /// `USER` or `USER:GROUP`, as names or numbers.
    pub user: Option<String>,
    /// The groups of `group_add`, as names or numbers.
    pub added_groups: Vec<String>,
    /// Whether it runs below an init.
    pub has_init: bool,
    /// The working directory.
    pub directory: Option<String>,
}

/// When a container starts and stops.
#[derive(Debug)]
#[non_exhaustive]
pub struct ServiceLifecycle {
    /// The services that it waits for, each until it is `started`, `healthy` or `completed`.
    pub depends_on: BTreeMap<String, &'static str>,
    /// What it changes of the image's health check.
    pub health_check: Option<ServiceHealthCheck>,
    /// The policy, as `docker run --restart` spells it.
    pub restart: String,
    /// The name or the number of the signal that stops it.
    pub stop_signal: Option<String>,
    /// The time from that signal to `SIGKILL`.
    pub stop_grace_period: Option<Duration>,
}

/// The key `healthcheck`.
#[derive(Debug)]
#[non_exhaustive]
pub struct ServiceHealthCheck {
    /// The words of the command. A check that is turned off has none.
    pub command: Option<Vec<String>>,
    /// Those of `interval`, `timeout`, `start_period` and `start_interval` that are given.
    pub times: BTreeMap<&'static str, Duration>,
    /// The number of failures in a row after which the container is unhealthy.
    pub retries: Option<u32>,
}

/// The names of a service, and those that it resolves.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct ServiceNames {
    /// The names that resolve to all of its containers.
    pub aliases: BTreeSet<String>,
    /// What precedes the number of a container, from 1, in its name.
    pub container_prefix: String,
    /// What `hostname` prints.
    pub host_name: Option<String>,
    /// Further lines of `/etc/hosts`.
    pub extra_hosts: Vec<(String, IpAddr)>,
    /// Whether it has `network_mode: host`.
    pub uses_host_network: bool,
    pub(super) networks: BTreeSet<String>,
}

impl ComposeService {
    /// Returns the place of one of its keys, or else its own.
    pub fn place(&self, key: &str) -> &ComposePlace {
        &self.node.get(key).unwrap_or(&self.node).place
    }

    /// Returns the first TCP port of the container in `ports` or `expose`.
    pub fn port(&self) -> Option<u16> {
        self.ports().first().copied()
    }

    /// Returns all those ports.
    pub fn ports(&self) -> Vec<u16> {
        let number = |port: &YamlNode| {
            let text = port.get("target").unwrap_or(port).text().ok()?;
            let is_udp = text.ends_with("/udp") || matches!(port.text_of("protocol"), Ok(Some("udp")));
            text.rsplit(':').next()?.split(['-', '/']).next()?.parse().ok().filter(|_| !is_udp)
        };
        self.node
            .elements_of("ports")
            .iter()
            .chain(self.node.elements_of("expose"))
            .filter_map(number)
            .collect()
    }

    /// Returns the directory with the sources of a built image, as it is written: that of its Dockerfile, if that lies
    /// in a folder with the name of the service, and else the context.
    pub fn build_context(&self) -> Option<String> {
        let build = self.node.get("build")?;
        let context = build.get("context").unwrap_or(build).text().unwrap_or(".");
        let folder = build.get("dockerfile").and_then(|file| Some(file.text().ok()?.rsplit_once('/')?.0));
        Some(super::join_path(context, folder.filter(|folder| folder.ends_with(&self.name)).unwrap_or(".")))
    }

    pub(super) fn read(
        node: &YamlNode,
        scope: &ServiceScope<'_>,
        loader: &mut ProjectLoader<'_>,
    ) -> ComposeResult<Self> {
        let mounts = mounts::read(node, scope.model, loader)?;
        let volumes_from = volumes_from(node, scope, loader)?;
        let mut depends_on =
            BTreeMap::from_iter(volumes_from.iter().map(|(name, _)| (name.clone(), "started")));
        depends_on.extend(dependencies(node, scope)?);
        // A cluster file for 0.1.3 has to ignore this key, whose groups the image may lack.
        let added_groups =
            if loader.problems.omits_key("group_add") { Vec::new() } else { node.texts_of("group_add")? };
        let is_built = node.get("build").is_some();
        let built = is_built.then(|| format!("{}-{}", scope.project, node.key));
        Ok(ComposeService {
            name: node.key.clone(),
            image: node.setting("image")?.or(built).ok_or_else(|| node.needs("an `image` or a `build`"))?,
            podman_image: node.setting("image")?.is_none().then(|| format!("{}_{}", scope.project, node.key)),
            is_built,
            replicas: replicas(node)?,
            process: ServiceProcess {
                entrypoint: command(node, "entrypoint")?,
                command: command(node, "command")?,
                environment: loader.environment(node)?,
                user: node.setting("user")?,
                added_groups,
                has_init: node.flag("init", false)?,
                directory: node.setting("working_dir")?,
            },
            lifecycle: ServiceLifecycle {
                depends_on,
                health_check: node.get("healthcheck").map(health_check).transpose()?,
                restart: restart(node)?,
                stop_signal: node.setting("stop_signal")?,
                stop_grace_period: duration(node, "stop_grace_period")?,
            },
            names: names(node, scope)?,
            mounts,
            volumes_from,
            is_read_only: node.flag("read_only", false)?,
            node: node.clone(),
        })
    }
}

fn command(service: &YamlNode, key: &str) -> ComposeResult<Option<Vec<String>>> {
    let words = |entry: &YamlNode| match &entry.value {
        YamlValue::Text(text) => {
            split_command(text).ok_or_else(|| entry.needs("quotes that end, and quotes around parentheses"))
        }
        _ => service.texts_of(key),
    };
    service.get(key).map(words).transpose()
}

fn duration(node: &YamlNode, key: &str) -> ComposeResult<Option<Duration>> {
    let parse = |entry: &YamlNode| {
        humantime::parse_duration(entry.text()?)
            .map_err(|_| entry.needs("a time with its unit, such as 1m30s"))
    };
    node.get(key).map(parse).transpose()
}

fn health_check(check: &YamlNode) -> ComposeResult<ServiceHealthCheck> {
    check_known(check, "test disable retries interval timeout start_period start_interval")?;
    let mut test = check.texts_of("test")?;
    if check.text_of("test").is_ok_and(|text| text.is_some()) {
        test.insert(0, "CMD-SHELL".to_owned());
    }
    let command = match test.split_first().map(|(kind, words)| (kind.as_str(), words)) {
        _ if check.flag("disable", false)? => Some(Vec::new()),
        None => None,
        Some(("NONE", _)) => Some(Vec::new()),
        Some(("CMD", words @ [_, ..])) => Some(words.to_vec()),
        Some(("CMD-SHELL", words @ [_, ..])) => {
            Some([&["/bin/sh".to_owned(), "-c".to_owned()], words].concat())
        }
        Some(_) => return Err(check.needs("a `test` that is NONE, or CMD or CMD-SHELL with a command")),
    };
    let mut times = BTreeMap::new();
    // To Docker, zero means that the value is inherited.
    for key in ["interval", "timeout", "start_period", "start_interval"] {
        times.extend(duration(check, key)?.filter(|time| !time.is_zero()).map(|time| (key, time)));
    }
    Ok(ServiceHealthCheck { command, times, retries: check.count("retries")?.filter(|retries| *retries > 0) })
}

fn restart(service: &YamlNode) -> ComposeResult<String> {
    let Some(policy) = service.get("deploy").and_then(|deploy| deploy.get("restart_policy")) else {
        return Ok(service.setting("restart")?.unwrap_or_else(|| "no".to_owned()));
    };
    Ok(match (policy.text_of("condition")?.unwrap_or("any"), policy.count("max_attempts")?) {
        ("none", _) => "no".to_owned(),
        ("any", _) => "always".to_owned(),
        ("on-failure", Some(most @ 1..)) => format!("on-failure:{most}"),
        (other, _) => other.to_owned(),
    })
}

fn volumes_from(
    service: &YamlNode,
    scope: &ServiceScope<'_>,
    loader: &mut ProjectLoader<'_>,
) -> ComposeResult<Vec<(String, bool)>> {
    const KEY: &str = "volumes_from";
    let mut sources = Vec::new();
    if loader.problems.omits_key(KEY) {
        return Ok(sources);
    }
    for element in service.elements_of(KEY) {
        let text = element.text()?;
        let name = text.strip_suffix(":ro").or(text.strip_suffix(":rw")).unwrap_or(text);
        let found = scope.active.iter().find(|other| match name.strip_prefix("container:") {
            Some(container) => other.text_of("container_name").is_ok_and(|own| own == Some(container)),
            None => other.key == name,
        });
        if let Some(other) = found {
            sources.push((other.key.clone(), text.ends_with(":ro")));
        } else {
            let why = format!("has `{KEY}` `{name}`, which is no active service");
            loader.problems.refuse_key(KEY, &element.place, &why);
        }
    }
    Ok(sources)
}

/// Returns the service and the alias of an element of `links`.
fn link(element: &YamlNode) -> ComposeResult<(&str, &str)> {
    element.text().map(|text| text.split_once(':').unwrap_or((text, text)))
}

fn dependencies(
    service: &YamlNode,
    scope: &ServiceScope<'_>,
) -> ComposeResult<BTreeMap<String, &'static str>> {
    let mut entries = Vec::new();
    for element in service.elements_of("links") {
        entries.push(element.entry(link(element)?.0, YamlValue::Null));
    }
    let mut conditions = BTreeMap::new();
    for entry in entries.iter().chain(service.entries_of("depends_on")?) {
        check_known(entry, "condition required restart")?;
        let condition = match entry.text_of("condition")? {
            None | Some("service_started") => "started",
            Some("service_healthy") => "healthy",
            Some("service_completed_successfully") => "completed",
            Some(_) => {
                return Err(entry.needs(
                    "the condition service_started, service_healthy or service_completed_successfully",
                ));
            }
        };
        if scope.active.iter().any(|other| other.key == entry.key) {
            conditions.insert(entry.key.clone(), condition);
        } else if entry.flag("required", true)?
            && !scope.request.without.contains(&entry.key)
            && replicas(definition(scope.model, "services", &entry.key, entry)?)? > 0
        {
            return Err(entry
                .needs("one of its profiles to be active: add that to `profiles` in the table `compose`"));
        }
    }
    Ok(conditions)
}

fn names(service: &YamlNode, scope: &ServiceScope<'_>) -> ComposeResult<ServiceNames> {
    let host_name = service.setting("hostname")?;
    let mut aliases = BTreeSet::from([service.key.clone()]);
    aliases.extend(host_name.clone());
    aliases.extend(
        host_name
            .as_ref()
            .zip(service.setting("domainname")?)
            .map(|(host, domain)| format!("{host}.{domain}")),
    );
    aliases.extend(service.setting("container_name")?);
    for element in scope.active.iter().flat_map(|other| other.elements_of("links")) {
        let (target, alias) = link(element)?;
        aliases.extend((target == service.key).then(|| alias.to_owned()));
    }
    let default = [service.entry("default", YamlValue::Null)];
    let networks = Some(service.entries_of("networks")?).filter(|networks| !networks.is_empty());
    let mut qualified = Vec::new();
    for network in networks.unwrap_or(&default) {
        aliases.extend(network.texts_of("aliases")?);
        // Docker also resolves each name with that of the network as its domain.
        let domain = network_name(network, scope)?;
        qualified.extend(aliases.iter().map(|alias| format!("{alias}.{domain}")));
    }
    aliases.extend(qualified);
    Ok(ServiceNames {
        aliases,
        container_prefix: format!("{}-{}-", scope.project, service.key),
        host_name,
        extra_hosts: service
            .elements_of("extra_hosts")
            .iter()
            .map(extra_host)
            .collect::<ComposeResult<_>>()?,
        uses_host_network: service.text_of("network_mode")? == Some("host"),
        networks: networks.unwrap_or(&default).iter().map(|network| network.key.clone()).collect(),
    })
}

fn network_name(network: &YamlNode, scope: &ServiceScope<'_>) -> ComposeResult<String> {
    let usual = format!("{}_{}", scope.project, network.key);
    let defined = match definition(scope.model, "networks", &network.key, network) {
        Err(_) if network.key == "default" => return Ok(usual),
        defined => defined?,
    };
    check_known(
        defined,
        "name driver driver_opts ipam external internal enable_ipv4 enable_ipv6 attachable labels",
    )?;
    // An older syntax has the name below `external`.
    let named = defined.get("external").filter(|external| external.get("name").is_some()).unwrap_or(defined);
    let unnamed = if named.flag("external", false)? { network.key.clone() } else { usual };
    Ok(named.setting("name")?.unwrap_or(unnamed))
}

fn extra_host(element: &YamlNode) -> ComposeResult<(String, IpAddr)> {
    let (name, address) = element.text()?.split_once(['=', ':']).unwrap_or_default();
    let address = address.trim_matches(['[', ']']).replace("host-gateway", HOST_GATEWAY);
    Ok((name.to_owned(), address.parse().map_err(|_| element.needs("NAME=ADDRESS"))?))
}
