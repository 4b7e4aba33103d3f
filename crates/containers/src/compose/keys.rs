//! Sorts the keys of a service: each is honoured, irrelevant or refused.

use super::ComposeResult;
use super::problems::ProblemList;
use super::yaml::{YamlNode, YamlValue};
use std::collections::BTreeSet;

const HONOURED: &str = "build command configs container_name depends_on deploy domainname entrypoint env_file environment \
    extends extra_hosts healthcheck hostname image links network_mode networks platform profiles read_only restart scale \
    secrets stop_grace_period stop_signal tmpfs user volumes volumes_from working_dir group_add init";

/// These concern the host, tools or the world outside, or they only restrict a container. [`lack`] has the exceptions.
const IRRELEVANT: &str = "annotations attach blkio_config cap_add cap_drop cgroup cgroup_parent cpu_count cpu_percent \
    cpu_period cpu_quota cpu_rt_period cpu_rt_runtime cpu_shares cpus cpuset credential_spec develop device_cgroup_rules dns \
    dns_opt dns_search expose ipc isolation label_file labels logging mac_address mem_limit mem_reservation \
    mem_swappiness memswap_limit oom_kill_disable oom_score_adj pids_limit ports privileged pull_policy pull_refresh_after \
    runtime security_opt shm_size stdin_open storage_opt sysctls tty ulimits userns_mode";

const REFUSED: &str =
    "devices external_links gpus models pid post_start pre_start pre_stop provider use_api_socket uts";

const IRRELEVANT_IN_DEPLOY: &str =
    "endpoint_mode labels mode placement resources rollback_config update_config";
const IRRELEVANT_IN_NETWORK: &str = "driver_opts gw_priority interface_name mac_address priority";

/// The capabilities with which a program changes the kernel, the network or the clock.
const ADMINISTRATION: &str = "ALL BPF NET_ADMIN SYS_ADMIN SYS_MODULE SYS_RAWIO SYS_TIME";

fn is_among(word: &str, words: &str) -> bool {
    words.split(' ').any(|one| one == word)
}

/// Checks that a mapping has only extensions and the `known` keys, which spaces separate.
pub(super) fn check_known(node: &YamlNode, known: &str) -> ComposeResult<()> {
    node.entries()?.iter().try_for_each(|entry| check_key(node, entry, known))
}

fn check_key(node: &YamlNode, entry: &YamlNode, known: &str) -> ComposeResult<()> {
    if entry.key.starts_with("x-") || is_among(&entry.key, known) {
        return Ok(());
    }
    Err(entry.place.error(format!(
        "Compose has no key `{}` in `{}`: correct its spelling or its indentation",
        entry.key, node.key
    )))
}

/// Returns why a simulation cannot provide what a key asks for.
fn lack(entry: &YamlNode) -> Option<&'static str> {
    let text = entry.text().unwrap_or_default();
    let is_off = matches!(&entry.value, YamlValue::Text(text) if text.is_empty() || text == "false");
    let administers = |capability: &YamlNode| {
        capability
            .text()
            .is_ok_and(|name| is_among(name.to_uppercase().trim_start_matches("CAP_"), ADMINISTRATION))
    };
    Some(match entry.key.as_str() {
        _ if is_off || entry.elements().is_empty() => return None,
        "platform" if !text.split('/').all(|part| is_among(part, "linux amd64 x86_64 v1 v2")) => {
            "nodes run Linux on x86-64"
        }
        "runtime" if !is_among(text, "runc crun io.containerd.runc.v2") => "nodes are plain containers",
        "cap_add" if !entry.elements().iter().any(administers) => return None,
        "cap_add" | "privileged" => "a node cannot administer its kernel",
        "devices" | "gpus" => "nodes have no devices of the machine",
        "network_mode" if text == "none" || text.contains(':') => "each node has an address of its own",
        "ipc" if !text.contains(':') => return None,
        "ipc" | "pid" | "uts" => "nodes share no namespace",
        "ipv4_address" | "ipv6_address" | "link_local_ips" => "nodes have the addresses 10.0.0.1 and up",
        "external_links" | "models" | "provider" | "use_api_socket" => "nothing exists outside the cluster",
        "post_start" | "pre_start" | "pre_stop" => "hooks are not run",
        _ => return None,
    })
}

/// Refuses each key that is unknown or cannot be simulated, and collects those without an effect.
pub(super) fn check_service(
    service: &YamlNode,
    problems: &mut ProblemList,
    irrelevant: &mut BTreeSet<String>,
) -> ComposeResult<()> {
    let mut check = |node: &YamlNode, without_effect: &str, others: &str| {
        let known = format!("{without_effect} {others}");
        for entry in node.entries()? {
            if let Err(error) = check_key(node, entry, &known) {
                problems.add(error);
            } else if let Some(lack) = lack(entry) {
                let why = format!("has a `{}` that cannot be simulated, because {lack}", entry.key);
                problems.refuse_key(&entry.key, &entry.place, &why);
            } else if is_among(&entry.key, without_effect) && !problems.omits_key(&entry.key) {
                irrelevant.insert(entry.key.clone());
            }
        }
        Ok(())
    };
    check(service, IRRELEVANT, &format!("{HONOURED} {REFUSED}"))?;
    for network in service.entries_of("networks")? {
        check(network, IRRELEVANT_IN_NETWORK, "aliases ipv4_address ipv6_address link_local_ips")?;
    }
    for file in service.entries_of("configs")?.iter().chain(service.entries_of("secrets")?) {
        check(file, "uid gid mode", "source target")?;
    }
    let Some(deploy) = service.get("deploy") else { return Ok(()) };
    check(deploy, IRRELEVANT_IN_DEPLOY, "replicas restart_policy")?;
    for amounts in deploy.entries_of("resources")? {
        check(amounts, "", "cpus memory pids generic_resources devices")?;
    }
    deploy
        .get("restart_policy")
        .map_or(Ok(()), |policy| check(policy, "delay window", "condition max_attempts"))
}
