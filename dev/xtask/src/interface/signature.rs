//! Prints the types, bounds and signatures of rustdoc's JSON in the syntax of Rust.

use super::crates::{Crates, ItemId, each, tagged, text};
use serde_json::Value;
use std::collections::BTreeMap;

/// Prints the signatures of one library.
#[derive(Clone, Copy)]
pub(super) struct SignaturePrinter<'a> {
    pub(super) crates: &'a Crates,
    /// The public path by which each type and trait is called, wherever it is defined.
    pub(super) names: &'a BTreeMap<ItemId<'a>, String>,
    pub(super) library: &'a str,
    /// What `Self` stands for; a signature is the same with either spelling.
    pub(super) this: Option<&'a Value>,
}

/// Joins `parts` between `open` and `close`, and returns nothing if there are none.
fn list(open: &str, parts: impl Iterator<Item = String>, separator: &str, close: &str) -> String {
    let parts: Vec<String> = parts.collect();
    if parts.is_empty() { String::new() } else { format!("{open}{}{close}", parts.join(separator)) }
}

fn word(present: &Value, word: &'static str) -> &'static str {
    if *present == true { word } else { "" }
}

impl SignaturePrinter<'_> {
    pub(super) fn of_type(&self, of: &Value) -> String {
        match tagged(of) {
            ("generic", name) if name == "Self" && self.this.is_some() => {
                SignaturePrinter { this: None, ..*self }.of_type(self.this.unwrap_or(of))
            }
            ("generic" | "primitive", name) => text(name).to_owned(),
            ("resolved_path", path) => self.path(path),
            ("tuple", types) => format!("({})", self.types(types)),
            ("slice", element) => format!("[{}]", self.of_type(element)),
            ("array", array) => format!("[{}; {}]", self.of_type(&array["type"]), text(&array["len"])),
            ("impl_trait", bounds) => format!("impl {}", self.bounds(bounds)),
            ("dyn_trait", object) => {
                let traits = each(&object["traits"]).map(|bound| self.path(&bound["trait"]));
                list("dyn ", traits.chain(object["lifetime"].as_str().map(str::to_owned)), " + ", "")
            }
            ("borrowed_ref", to) => {
                let lifetime = to["lifetime"].as_str().filter(|lifetime| *lifetime != "'_");
                let lifetime = lifetime.map(|lifetime| format!("{lifetime} ")).unwrap_or_default();
                format!("&{lifetime}{}{}", word(&to["is_mutable"], "mut "), self.of_type(&to["type"]))
            }
            ("raw_pointer", to) => {
                format!("*{}{}", word(&to["is_mutable"], "mut "), self.of_type(&to["type"]))
            }
            ("function_pointer", pointer) => format!("fn{}", self.function(pointer)),
            ("qualified_path", path) => {
                let (owner, name) = (self.of_type(&path["self_type"]), text(&path["name"]));
                format!("{owner}::{name}{}", self.arguments(&path["args"]))
            }
            _ => of.to_string(),
        }
    }

    fn types(&self, types: &Value) -> String {
        list("", each(types).map(|of| self.of_type(of)), ", ", "")
    }

    /// Prints a type or trait with its arguments.
    pub(super) fn path(&self, path: &Value) -> String {
        let item = self.crates.find(self.library, &path["id"]);
        if let Some(item) = item
            && let ("type_alias", alias) = tagged(&self.crates.item(item)["inner"])
            && each(&alias["generics"]["params"]).next().is_none()
        {
            return SignaturePrinter { library: item.library, ..*self }.of_type(&alias["type"]);
        }
        let name = item.and_then(|item| self.names.get(&item).cloned()).unwrap_or_else(|| {
            // Only the stable parts of a foreign path: private modules, and `core` or `std`, vary with versions.
            match &self.crates.defining_path(self.library, &path["id"])[..] {
                // A type of this workspace that appears in a signature and has no public path.
                [library, .., name] if self.crates.contains(library) => name.clone(),
                [library, module, .., name] if ["core", "alloc", "std"].contains(&library.as_str()) => {
                    let is_ambiguous =
                        ["Error", "Result", "Write", "Duration", "Instant"].contains(&name.as_str());
                    if is_ambiguous && module != "result" {
                        format!("{module}::{name}")
                    } else {
                        name.clone()
                    }
                }
                [library, .., name] => format!("{library}::{name}"),
                _ => text(&path["path"]).to_owned(),
            }
        });
        name + &self.arguments(&path["args"])
    }

    fn arguments(&self, arguments: &Value) -> String {
        match tagged(arguments) {
            ("angle_bracketed", inner) => {
                let plain = each(&inner["args"]).filter_map(|argument| match tagged(argument) {
                    ("type", of) => Some(self.of_type(of)),
                    ("lifetime", name) => (name != "'_").then(|| text(name).to_owned()),
                    (_, constant) => Some(text(&constant["expr"]).to_owned()),
                });
                let constraints = each(&inner["constraints"]).map(|constraint| {
                    let name = text(&constraint["name"]);
                    match tagged(&constraint["binding"]) {
                        ("equality", term) => format!("{name} = {}", self.of_type(&term["type"])),
                        (_, bounds) => format!("{name}: {}", self.bounds(bounds)),
                    }
                });
                list("<", plain.chain(constraints), ", ", ">")
            }
            ("parenthesized", call) => format!("({}){}", self.types(&call["inputs"]), self.output(call)),
            _ => String::new(),
        }
    }

    fn output(&self, signature: &Value) -> String {
        let output = Some(&signature["output"]).filter(|output| !output.is_null());
        output.map(|output| format!(" -> {}", self.of_type(output))).unwrap_or_default()
    }

    pub(super) fn bounds(&self, bounds: &Value) -> String {
        let bounds = each(bounds).map(|bound| match tagged(bound) {
            ("trait_bound", bound) => {
                format!(
                    "{}{}",
                    if bound["modifier"] == "maybe" { "?" } else { "" },
                    self.path(&bound["trait"])
                )
            }
            ("outlives", lifetime) => text(lifetime).to_owned(),
            (_, captured) => format!(
                "use<{}>",
                list("", each(captured).map(|name| text(tagged(name).1).to_owned()), ", ", "")
            ),
        });
        let mut bounds: Vec<String> = bounds.collect();
        bounds.sort();
        bounds.join(" + ")
    }

    /// Prints the parameters in angle brackets, with the `where` clause behind them.
    pub(super) fn generics(&self, generics: &Value) -> String {
        let bounded = |name: &str, bounds: String| {
            if bounds.is_empty() { name.to_owned() } else { format!("{name}: {bounds}") }
        };
        let parameters = each(&generics["params"]).filter_map(|parameter| {
            let name = text(&parameter["name"]);
            match tagged(&parameter["kind"]) {
                ("type", kind) if kind["is_synthetic"] == true => None,
                ("type", kind) if kind["default"].is_null() => {
                    Some(bounded(name, self.bounds(&kind["bounds"])))
                }
                ("type", kind) => Some(format!(
                    "{} = {}",
                    bounded(name, self.bounds(&kind["bounds"])),
                    self.of_type(&kind["default"])
                )),
                ("const", kind) => Some(format!("const {name}: {}", self.of_type(&kind["type"]))),
                (_, kind) => Some(bounded(
                    name,
                    list("", each(&kind["outlives"]).map(|name| text(name).to_owned()), " + ", ""),
                )),
            }
        });
        let predicates = each(&generics["where_predicates"]).map(|predicate| match tagged(predicate) {
            ("bound_predicate", on) => bounded(&self.of_type(&on["type"]), self.bounds(&on["bounds"])),
            _ => predicate.to_string(),
        });
        let mut predicates: Vec<String> = predicates.collect();
        predicates.sort();
        list("<", parameters, ", ", ">") + &list("[where ", predicates.into_iter(), ", ", "]")
    }

    /// Prints what follows the name of a function. The names of its parameters are no part of the interface.
    pub(super) fn function(&self, function: &Value) -> String {
        let (signature, header) = (&function["sig"], &function["header"]);
        let inputs = each(&signature["inputs"]).map(|input| match input[0] == "self" {
            true => SignaturePrinter { this: None, ..*self }.of_type(&input[1]).replace("Self", "self"),
            false => self.of_type(&input[1]),
        });
        format!(
            "{}({}){}{}{}",
            self.generics(&function["generics"]),
            list("", inputs, ", ", ""),
            self.output(signature),
            word(&header["is_async"], " [async]"),
            word(&header["is_unsafe"], " [unsafe]"),
        )
    }
}
