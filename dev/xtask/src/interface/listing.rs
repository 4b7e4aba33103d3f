//! The listing of a public interface: for each path, the facts that a program can rely on.
//!
//! Items are listed by the paths that reach them, never by the place of their definition, so moving an item behind a
//! re-export changes nothing. A type with several paths has its facts under one, and `same as` under the others.

use super::crates::{Crates, ItemId, each, tagged, text};
use super::signature::SignaturePrinter;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Traits that the compiler implements and that a program on stable Rust cannot name.
const UNSTABLE_TRAITS: [&str; 4] = ["Freeze", "UnsafeUnpin", "StructuralPartialEq", "TrivialClone"];

/// The facts about each path. A fact about a member has the member's name as its second word.
#[derive(Debug, Default, PartialEq)]
pub(super) struct ItemListing(pub(super) BTreeMap<String, BTreeSet<String>>);

impl ItemListing {
    /// Lists the libraries `roots`. Each type is called by the path that `release` calls it by, if it still has it.
    pub(super) fn of(crates: &Crates, roots: &[String], release: &ItemListing) -> Self {
        let paths: Vec<_> = roots.iter().flat_map(|root| crates.reachable(root)).collect();
        let is_type = |item: ItemId<'_>| {
            ["struct", "enum", "union", "trait", "type_alias"]
                .contains(&tagged(&crates.item(item)["inner"]).0)
        };
        let mut types: Vec<(&String, ItemId<'_>)> = paths
            .iter()
            .filter_map(|(path, item)| Some((path, item.filter(|item| is_type(*item))?)))
            .collect();
        types.sort_by_key(|(path, item)| {
            let is_foreign = path.split("::").next() != Some(item.library);
            let is_renamed = path.rsplit("::").next() != crates.item(*item)["name"].as_str();
            (!release.describes(path), is_renamed, is_foreign, path.matches("::").count(), *path)
        });
        let names: BTreeMap<_, _> = types.iter().rev().map(|(path, item)| (*item, (*path).clone())).collect();
        let signatures = |library| SignaturePrinter { crates, names: &names, library, this: None };

        let mut implemented = BTreeMap::<ItemId<'_>, Vec<String>>::new();
        for (library, block) in crates.impls() {
            // `impl From<Ours> for u64` belongs to the type in its argument.
            let argument = &block["trait"]["args"]["angle_bracketed"]["args"][0]["type"];
            let referent = &block["for"]["borrowed_ref"]["type"];
            let mentioned = [
                &block["for"]["resolved_path"],
                &referent["resolved_path"],
                &block["trait"],
                &argument["resolved_path"],
            ];
            if let Some(owner) = mentioned.iter().find_map(|path| crates.find(library, &path["id"])) {
                let signatures = SignaturePrinter { this: Some(&block["for"]), ..signatures(library) };
                implemented.entry(owner).or_default().extend(of_impl(signatures, block, names.get(&owner)));
            }
        }

        let mut listing = ItemListing::default();
        for (path, item) in &paths {
            let facts = listing.0.entry(path.clone()).or_default();
            match item.map(|item| (item, names.get(&item))) {
                None => _ = facts.insert("re-export".into()),
                Some((_, Some(name))) if name != path && !release.describes(path) => {
                    facts.insert(format!("same as {name}"));
                }
                Some((item, _)) => {
                    facts.extend(of_item(signatures(item.library), crates.item(item)));
                    facts.extend(implemented.get(&item).into_iter().flatten().cloned());
                }
            }
        }
        listing
    }

    /// Whether the facts of an item stand under this path, and not under another one.
    fn describes(&self, path: &str) -> bool {
        self.0.get(path).is_some_and(|facts| !facts.iter().any(|fact| fact.starts_with("same as ")))
    }

    /// Reads what `Display` writes.
    pub(super) fn parse(text: &str) -> Self {
        let (mut listing, mut path) = (ItemListing::default(), "");
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            match line.strip_prefix(' ') {
                Some(line) => {
                    let facts = match line.strip_prefix("impls ") {
                        Some(traits) => traits.split(' ').map(|name| format!("impl {name}")).collect(),
                        None => vec![line.to_owned()],
                    };
                    listing.0.entry(path.to_owned()).or_default().extend(facts);
                }
                None => path = line,
            }
        }
        listing
    }
}

impl fmt::Display for ItemListing {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (path, facts) in &self.0 {
            writeln!(out, "{path}")?;
            // Derived and auto traits would be half of all lines.
            let mut traits = Vec::new();
            for fact in facts {
                match fact.strip_prefix("impl ").filter(|name| !name.contains(' ')) {
                    Some(name) => traits.push(name),
                    None => writeln!(out, " {fact}")?,
                }
            }
            if !traits.is_empty() {
                writeln!(out, " impls {}", traits.join(" "))?;
            }
        }
        Ok(())
    }
}

fn is_exhaustive(item: &Value) -> bool {
    !each(&item["attrs"]).any(|attribute| attribute == "non_exhaustive")
}

/// Returns the facts of an item's definition.
fn of_item(signatures: SignaturePrinter<'_>, item: &Value) -> Vec<String> {
    let (kind, inner) = tagged(&item["inner"]);
    let generics = signatures.generics(&inner["generics"]);
    let members = |ids| signatures.crates.items(signatures.library, ids);
    let mut facts = Vec::new();
    match kind {
        "struct" => {
            facts.push(format!("struct{generics}"));
            facts.extend(of_fields(signatures, item, ""));
        }
        "enum" => {
            facts.push(format!("enum{generics}"));
            facts.extend(is_exhaustive(item).then(|| "exhaustive".to_owned()));
            for variant in members(&inner["variants"]) {
                let name = text(&variant["name"]);
                facts.push(format!("variant {name}"));
                let discriminant = variant["inner"]["variant"]["discriminant"]["value"].as_str();
                facts.extend(discriminant.map(|value| format!("discriminant {name} = {value}")));
                facts.extend(of_fields(signatures, variant, name));
            }
        }
        "trait" => {
            let modifier = if inner["is_unsafe"] == true { " [unsafe]" } else { "" };
            facts.push(
                format!("trait{generics}: {}{modifier}", signatures.bounds(&inner["bounds"]))
                    .trim_end_matches([':', ' '])
                    .into(),
            );
            facts.extend((inner["is_dyn_compatible"] == true).then(|| "dyn-compatible".to_owned()));
            for member in members(&inner["items"]) {
                let (name, (_, inner)) = (text(&member["name"]), tagged(&member["inner"]));
                let is_provided = inner["has_body"] == true || inner["value"].is_string();
                facts.push(format!("{} {name}", if is_provided { "provided" } else { "required" }));
                facts.extend(of_member(signatures, member, name));
            }
        }
        "type_alias" => facts.push(format!("alias{generics} = {}", signatures.of_type(&inner["type"]))),
        "function" | "constant" | "static" => facts.extend(of_member(signatures, item, "")),
        _ => facts.push(kind.to_owned()),
    }
    let representations = each(&item["attrs"]).filter_map(|attribute| attribute.get("repr"));
    facts
        .extend(representations.map(|repr| format!("repr({}, {})", text(&repr["kind"]), text(&repr["int"]))));
    facts
}

/// Returns the facts about the fields of a struct, or of the variant called `variant`.
fn of_fields(signatures: SignaturePrinter<'_>, item: &Value, variant: &str) -> Vec<String> {
    let (shape, fields, is_complete) = match tagged(&tagged(&item["inner"]).1["kind"]) {
        ("tuple", fields) => ("()", fields, !each(fields).any(Value::is_null)),
        (_, Value::Null) => ("", &Value::Null, true),
        (_, named) => ("{}", &named["fields"], named["has_stripped_fields"] == false),
    };
    let dot = if variant.is_empty() { "" } else { "." };
    let fields = signatures.crates.items(signatures.library, fields).map(|field| {
        format!(
            "field {variant}{dot}{}: {}",
            text(&field["name"]),
            signatures.of_type(&field["inner"]["struct_field"])
        )
    });
    let literal = (is_complete && is_exhaustive(item))
        .then(|| format!("literal {variant}{shape}").trim_end().to_owned());
    fields.chain(literal).collect()
}

/// Returns the facts of a function, constant, static or associated type.
fn of_member(signatures: SignaturePrinter<'_>, item: &Value, name: &str) -> Vec<String> {
    match tagged(&item["inner"]) {
        ("function", function) => {
            let is_const = function["header"]["is_const"] == true;
            let constness = is_const.then(|| format!("const-fn {name}").trim_end().to_owned());
            constness.into_iter().chain([format!("fn {name}{}", signatures.function(function))]).collect()
        }
        ("assoc_type", of) if of["type"].is_null() => {
            vec![
                format!(
                    "type {name}{}: {}",
                    signatures.generics(&of["generics"]),
                    signatures.bounds(&of["bounds"])
                )
                .trim_end()
                .into(),
            ]
        }
        ("assoc_type", of) => vec![format!("type {name} = {}", signatures.of_type(&of["type"]))],
        ("static", of) => vec![format!("static {name}: {}", signatures.of_type(&of["type"]))],
        (_, of) => vec![format!("const {name}: {}", signatures.of_type(&of["type"]))],
    }
}

/// Returns the facts of an `impl` block that is listed under the type or trait called `owner`.
fn of_impl(signatures: SignaturePrinter<'_>, block: &Value, owner: Option<&String>) -> Vec<String> {
    let (generics, target) = (signatures.generics(&block["generics"]), signatures.of_type(&block["for"]));
    let is_plain = generics.is_empty() && Some(&target) == owner;
    let members = signatures.crates.items(signatures.library, &block["items"]);
    let facts = |member: &Value| of_member(signatures, member, text(&member["name"]));
    if block["trait"].is_null() {
        // Lifetimes alone do not restrict which values have the member.
        let is_unrestricted = each(&block["generics"]["params"])
            .all(|parameter| tagged(&parameter["kind"]).0 == "lifetime")
            && each(&block["for"]["resolved_path"]["args"]["angle_bracketed"]["args"])
                .all(|argument| tagged(argument).0 == "lifetime");
        let context = if is_unrestricted { String::new() } else { format!(" in impl{generics} {target}") };
        return members.flat_map(facts).map(|fact| fact + &context).collect();
    }
    let name = signatures.path(&block["trait"]);
    let is_private = signatures
        .crates
        .find(signatures.library, &block["trait"]["id"])
        .is_some_and(|item| !signatures.names.contains_key(&item));
    if block["is_negative"] == true || is_private || UNSTABLE_TRAITS.contains(&name.as_str()) {
        return Vec::new();
    }
    let header =
        if is_plain { format!("impl {name}") } else { format!("impl{generics} {name} for {target}") };
    let types = members.filter(|member| tagged(&member["inner"]).0 == "assoc_type").flat_map(facts);
    types.map(|fact| format!("{header} with {fact}")).chain([header.clone()]).collect()
}
