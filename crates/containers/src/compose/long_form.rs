//! Gives each key of a file one spelling, in which [`YamlNode::merge`] follows the rules of the specification: a list whose
//! elements are unique by some key becomes a mapping from that key. Paths come to refer to the directory of the request.

use super::ComposeResult;
use super::yaml::{MergeTag, YamlNode, YamlValue};

/// Joins two paths, and removes `.` and `..` as far as possible. One that begins with `~` counts as absolute.
pub fn join_path(directory: &str, path: &str) -> String {
    let is_whole = path.starts_with('/') || path.split('/').next() == Some("~");
    let whole = if is_whole { path.to_owned() } else { format!("{directory}/{path}") };
    let is_absolute = whole.starts_with('/');
    let mut steps = Vec::new();
    for step in whole.split('/') {
        match step {
            "" | "." => {}
            ".." if is_absolute || !matches!(steps.last(), None | Some(&(".." | "~"))) => _ = steps.pop(),
            _ => steps.push(step),
        }
    }
    match steps.join("/") {
        joined if is_absolute => format!("/{joined}"),
        joined if joined.is_empty() => ".".to_owned(),
        joined => joined,
    }
}

/// Rewrites a document whose paths refer to `directory`.
pub(super) fn rewrite(document: &mut YamlNode, directory: &str) -> ComposeResult<()> {
    for section in document.children_mut() {
        let is_of_services = section.key == "services";
        if !(is_of_services || section.key == "secrets" || section.key == "configs") {
            continue;
        }
        section.entries()?;
        for item in section.children_mut().iter_mut().filter(|item| item.tag != MergeTag::Reset) {
            item.entries()?;
            if is_of_services {
                item.children_mut().iter_mut().try_for_each(|entry| rewrite_key(entry, directory))?;
            } else {
                resolve(item, "file", directory);
            }
        }
    }
    Ok(())
}

fn rewrite_key(entry: &mut YamlNode, directory: &str) -> ComposeResult<()> {
    let is_mapping = matches!(entry.value, YamlValue::Map(_));
    match entry.key.as_str() {
        _ if entry.tag == MergeTag::Reset => {}
        "command" | "entrypoint" => replace_whole(entry),
        "healthcheck" => entry.get_mut("test").into_iter().for_each(replace_whole),
        "environment" if is_mapping => entry.children_mut().iter_mut().for_each(replace_whole),
        "environment" => index(entry, &variable)?,
        "depends_on" if !is_mapping => index(entry, &|element| {
            let defaults = [("condition", "service_started"), ("required", "true")];
            Ok(element.entry(element.text()?, mapping(element, &defaults).value))
        })?,
        "networks" if !is_mapping => {
            index(entry, &|element| Ok(element.entry(element.text()?, YamlValue::Null)))?
        }
        "env_file" => index(entry, &|element| {
            let mut file = with_main_key(element, "path");
            resolve(&mut file, "path", directory);
            Ok(unique_by(file.required("path")?, file))
        })?,
        "volumes" => index(entry, &|element| volume(element, directory))?,
        "secrets" => index(entry, &|element| granted_file(element, "/run/secrets"))?,
        "configs" => index(entry, &|element| granted_file(element, "/"))?,
        "extends" => {
            *entry = with_main_key(entry, "service");
            resolve(entry, "file", directory);
        }
        "tmpfs" => entry.value = YamlValue::List(entry.elements().to_vec()),
        "extra_hosts" if is_mapping => {
            let mut hosts = Vec::new();
            for address in entry.entries()?.iter().flat_map(YamlNode::elements) {
                hosts.push(
                    address
                        .entry(&entry.key, YamlValue::Text(format!("{}={}", address.key, address.text()?))),
                );
            }
            entry.value = YamlValue::List(hosts);
        }
        _ => {}
    }
    Ok(())
}

fn replace_whole(entry: &mut YamlNode) {
    if entry.tag == MergeTag::Merge {
        entry.tag = MergeTag::Override;
    }
}

fn unique_by(key: String, node: YamlNode) -> YamlNode {
    YamlNode { key, tag: MergeTag::Override, ..node }
}

fn resolve(node: &mut YamlNode, key: &str, directory: &str) {
    if let Some(YamlNode { value: YamlValue::Text(path), .. }) = node.get_mut(key) {
        *path = join_path(directory, path);
    }
}

/// Turns a list into a mapping.
fn index(list: &mut YamlNode, convert: &dyn Fn(&YamlNode) -> ComposeResult<YamlNode>) -> ComposeResult<()> {
    let elements = list.elements().iter().filter(|element| element.tag != MergeTag::Reset);
    let entries = elements.map(convert).collect::<ComposeResult<_>>()?;
    list.value = YamlValue::Map(Vec::new());
    list.merge(list.entry(&list.key, YamlValue::Map(entries)));
    Ok(())
}

fn mapping(node: &YamlNode, pairs: &[(&str, &str)]) -> YamlNode {
    let entries = pairs.iter().map(|(key, text)| node.entry(key, YamlValue::Text((*text).to_owned())));
    node.entry(&node.key, YamlValue::Map(entries.collect()))
}

/// Returns the mapping for which a text is short.
pub(super) fn with_main_key(node: &YamlNode, key: &str) -> YamlNode {
    node.text().map_or_else(|_| node.clone(), |text| mapping(node, &[(key, text)]))
}

fn variable(element: &YamlNode) -> ComposeResult<YamlNode> {
    let text = element.text().map_err(|_| element.needs("either `- NAME=value` or `NAME: value`"))?;
    let (name, value) = match text.split_once('=') {
        Some((name, value)) => (name, YamlValue::Text(value.to_owned())),
        None => (text, YamlValue::Null),
    };
    Ok(unique_by(name.to_owned(), element.entry(name, value)))
}

fn granted_file(element: &YamlNode, directory: &str) -> ComposeResult<YamlNode> {
    let file = with_main_key(element, "source");
    let target = file.setting("target")?.unwrap_or(file.required("source")?);
    Ok(unique_by(join_path(directory, &target), file))
}

fn volume(element: &YamlNode, directory: &str) -> ComposeResult<YamlNode> {
    let mut volume = match element.text().map(|text| Vec::from_iter(text.split(':'))).as_deref() {
        Err(_) => element.clone(),
        Ok([target]) => mapping(element, &[("type", "volume"), ("target", target)]),
        Ok([source, target, options @ ..])
            if !source.is_empty() && options.len() < 2 && !options.concat().starts_with('/') =>
        {
            let has = |wanted| options.concat().split(',').any(|option| option == wanted).to_string();
            let kind = if source.starts_with(['.', '/', '~']) { "bind" } else { "volume" };
            let pairs = [("type", kind), ("source", source), ("target", target), ("read_only", &has("ro"))];
            let mut volume = mapping(element, &pairs);
            let further = vec![
                element.entry("volume", mapping(element, &[("nocopy", &has("nocopy"))]).value),
                element.entry("bind", mapping(element, &[("create_host_path", "true")]).value),
            ];
            volume.merge(element.entry(&element.key, YamlValue::Map(further)));
            volume
        }
        Ok(_) => {
            return Err(
                element.needs("SOURCE:TARGET or SOURCE:TARGET:ro, with paths of Linux that are not empty")
            );
        }
    };
    if volume.required("type")? == "bind" {
        resolve(&mut volume, "source", directory);
    }
    Ok(unique_by(join_path("/", &volume.required("target")?), volume))
}
