//! The workspace's libraries as rustdoc describes them in JSON, and the paths by which a user reaches their items.

use serde_json::Value;
use std::collections::BTreeMap;

/// The name of the modules through which the crates of Seedfast use each other. They are no part of the interface.
const PRIVATE: &str = "__private";

/// The documentation of every library, by crate name.
pub(super) struct Crates {
    documents: BTreeMap<String, Value>,
    /// The id of each item in the crate that defines it, by its defining path and kind. Other crates refer to it so.
    definitions: BTreeMap<(Vec<String>, String), u64>,
}

/// An item of a library: the crate that defines it, and its id there.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ItemId<'a> {
    pub(super) library: &'a str,
    id: u64,
}

/// Returns the elements of an array, and none for anything else.
pub(super) fn each(array: &Value) -> impl Iterator<Item = &Value> {
    array.as_array().into_iter().flatten()
}

/// Returns a string, and the empty one for anything else.
pub(super) fn text(string: &Value) -> &str {
    string.as_str().unwrap_or_default()
}

/// Returns the name and the contents of an enum's variant, as serde writes it.
pub(super) fn tagged(value: &Value) -> (&str, &Value) {
    match value.as_object().and_then(|object| object.iter().next()) {
        Some((tag, contents)) => (tag, contents),
        None => (text(value), &Value::Null),
    }
}

fn definition(summary: &Value) -> (Vec<String>, String) {
    (each(&summary["path"]).map(|part| text(part).to_owned()).collect(), text(&summary["kind"]).to_owned())
}

impl Crates {
    pub(super) fn new(documents: BTreeMap<String, Value>) -> Self {
        let summaries = documents.values().filter_map(|document| document["paths"].as_object()).flatten();
        let own = summaries.filter(|(_, summary)| summary["crate_id"] == 0);
        let definitions = own.filter_map(|(id, summary)| Some((definition(summary), id.parse().ok()?)));
        Crates { definitions: definitions.collect(), documents }
    }

    /// Exchanges the documentation of a library with `document`.
    pub(super) fn swap(&mut self, library: &str, document: &mut Value) {
        std::mem::swap(self.documents.entry(library.to_owned()).or_default(), document);
        *self = Crates::new(std::mem::take(&mut self.documents));
    }

    pub(super) fn contains(&self, library: &str) -> bool {
        self.documents.contains_key(library)
    }

    /// Finds the item that `library` calls `id`. Private items and those of other projects are not found.
    pub(super) fn find(&self, library: &str, id: &Value) -> Option<ItemId<'_>> {
        let (library, document) = self.documents.get_key_value(library)?;
        if document["index"][id.to_string()]["crate_id"] == 0 {
            return Some(ItemId { library, id: id.as_u64()? });
        }
        let definition = definition(&document["paths"][id.to_string()]);
        let (library, document) = self.documents.get_key_value(definition.0.first()?)?;
        let id = *self.definitions.get(&definition)?;
        document["index"].get(id.to_string()).map(|_| ItemId { library, id })
    }

    pub(super) fn item(&self, item: ItemId<'_>) -> &Value {
        &self.documents[item.library]["index"][item.id.to_string()]
    }

    /// Returns the public items in a list of ids of `library`.
    pub(super) fn items<'a>(&'a self, library: &'a str, ids: &'a Value) -> impl Iterator<Item = &'a Value> {
        each(ids).filter_map(move |id| Some(self.item(self.find(library, id)?)))
    }

    /// Returns the defining path of the item that `library` calls `id`.
    pub(super) fn defining_path(&self, library: &str, id: &Value) -> Vec<String> {
        definition(&self.documents[library]["paths"][id.to_string()]).0
    }

    /// Returns every `impl` block with the crate that contains it, except the copies of blanket implementations.
    pub(super) fn impls(&self) -> impl Iterator<Item = (&str, &Value)> {
        self.documents.iter().flat_map(|(library, document)| {
            let items = document["index"].as_object().into_iter().flat_map(|index| index.values());
            let blocks = items.filter_map(|item| item["inner"].get("impl"));
            blocks.filter(|block| block["blanket_impl"].is_null()).map(|block| (library.as_str(), block))
        })
    }

    /// Returns every path from the root of `library`, with its item if that is of this workspace.
    pub(super) fn reachable(&self, library: &str) -> Vec<(String, Option<ItemId<'_>>)> {
        let mut found = Vec::new();
        if let Some(root) =
            self.documents.get(library).and_then(|document| self.find(library, &document["root"]))
        {
            self.visit(library.to_owned(), Some(root), &mut Vec::new(), &mut found);
        }
        found
    }

    fn visit<'a>(
        &'a self,
        path: String,
        item: Option<ItemId<'a>>,
        parents: &mut Vec<ItemId<'a>>,
        found: &mut Vec<(String, Option<ItemId<'a>>)>,
    ) {
        found.push((path.clone(), item));
        let is_module = |item: &ItemId<'_>| tagged(&self.item(*item)["inner"]).0 == "module";
        if let Some(module) = item.filter(|item| is_module(item) && !parents.contains(item)) {
            parents.push(module);
            for (name, child) in self.children(module, &mut Vec::new()) {
                self.visit(format!("{path}::{name}"), child, parents, found);
            }
            parents.pop();
        }
    }

    /// Returns the names that a module or an enum exports. `globbed` ends cycles of glob imports.
    fn children<'a>(
        &'a self,
        parent: ItemId<'a>,
        globbed: &mut Vec<ItemId<'a>>,
    ) -> Vec<(&'a str, Option<ItemId<'a>>)> {
        globbed.push(parent);
        let (kind, inner) = tagged(&self.item(parent)["inner"]);
        let (mut named, mut imported) = (Vec::new(), Vec::new());
        let ids = each(&inner[if kind == "enum" { "variants" } else { "items" }]);
        for child in ids.filter_map(|id| self.find(parent.library, id)) {
            match tagged(&self.item(child)["inner"]) {
                ("use", import) => match self.find(parent.library, &import["id"]) {
                    target if import["is_glob"] == false => named.push((text(&import["name"]), target)),
                    Some(target) if !globbed.contains(&target) => {
                        imported.extend(self.children(target, globbed))
                    }
                    _ => {}
                },
                ("module", module) if module["is_stripped"] == true => {}
                ("impl", _) => {}
                _ => named.push((text(&self.item(child)["name"]), Some(child))),
            }
        }
        // A name that the module declares shadows the same name from a glob, within its namespace.
        let is_value = |item: Option<ItemId<'_>>| {
            item.is_some_and(|item| {
                ["function", "constant", "static"].contains(&tagged(&self.item(item)["inner"]).0)
            })
        };
        imported.retain(|(name, item)| {
            !named.iter().any(|(own, other)| own == name && is_value(*item) == is_value(*other))
        });
        named.extend(imported);
        named.retain(|(name, _)| *name != PRIVATE);
        named.into_iter().map(|(name, item)| (name, item.map(|item| self.behind_alias(item)))).collect()
    }

    /// Returns the type that an alias merely renames, as in `type Old<T> = New<T>`, or else the item itself.
    fn behind_alias<'a>(&'a self, item: ItemId<'a>) -> ItemId<'a> {
        let alias = &self.item(item)["inner"]["type_alias"];
        let target = &alias["type"]["resolved_path"];
        let parameters = each(&alias["generics"]["params"]).map(|parameter| &parameter["name"]);
        let arguments =
            each(&target["args"]["angle_bracketed"]["args"]).map(|argument| match tagged(argument) {
                ("type", argument) => &argument["generic"],
                (_, lifetime) => lifetime,
            });
        match self.find(item.library, &target["id"]) {
            Some(target) if parameters.eq(arguments) => self.behind_alias(target),
            _ => item,
        }
    }
}
