//! Checks the help, and writes the manual's page of keys and the JSON schema from their definition.
//! `UPDATE_EXPECT=1 cargo test -p seedfast --test command reference` renews them.

use crate::cluster_file::{in_directory, one_seed};
use crate::fakes::{Scratch, read_text};
use serde_json::{Value, json};

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");
const KEYS: &str = "crates/linux/src/cluster/file/keys.txt";
const RENEWAL: &str = "`UPDATE_EXPECT=1 cargo test -p seedfast --test command reference`";
/// A text with a parameter can take the place of any value.
const PARAMETER: &str = r"\{[^{}]+\}";

/// The forms that are one of some words, each with a file whose error lists them.
const CHOICES: [(&str, &str); 8] = [
    ("family", "faults = '?'"),
    ("filesystem", "file_system = '?'"),
    ("condition", "server.a = { command = 'true', after.a = '?' }"),
    ("kind", "workload.a.kind = '?'"),
    ("runner", "suite.a = { command = 'true', runner = '?' }"),
    ("model", "judges.a.model = '?'"),
    ("scope", "judges.a = { unique = 'a', per = '?' }"),
    ("fault", "rules.a.fault = '?'"),
];

#[track_caller]
fn is_current(path: &str, text: &str) {
    expect_test::expect_file![format!("{ROOT}/{path}")].assert_eq(text);
}

fn choices(scratch: &Scratch, file: &str) -> Vec<String> {
    let error = one_seed(scratch, file.replace('?', "0000000000")).exits(2).err;
    let (_, words) = error.split_once("write one of ").expect("the error lists the valid words");
    words.trim().split(", ").map(str::to_owned).collect()
}

fn schema_of(form: &str) -> Value {
    if let Some(inner) = form.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) {
        json!({ "type": "object", "additionalProperties": schema_of(inner) })
    } else if form.contains(" or ") {
        json!({ "anyOf": Vec::from_iter(form.split(" or ").map(schema_of)) })
    } else if let Some(one) = form.strip_suffix("..") {
        json!({ "anyOf": [schema_of(one), { "type": "array", "items": schema_of(one) }] })
    } else {
        json!({ "$ref": format!("#/definitions/{form}") })
    }
}

/// Spells out a form in the terms of TOML. The schema keeps the released names of its definitions.
fn type_in_words(form: &str) -> String {
    if let Some(inner) = form.strip_prefix('{').and_then(|rest| rest.strip_suffix('}')) {
        format!("table of {}", type_in_words(inner))
    } else if form.contains(" or ") {
        Vec::from_iter(form.split(" or ").map(type_in_words)).join(" or ")
    } else {
        form.replace("..", " or array").replace("text", "string").replace("word", "scalar")
    }
}

/// Returns the schemas of the forms that are not tables of keys.
fn plain_forms() -> Value {
    let matching =
        |kinds: &[&str], pattern: &str| json!({ "type": kinds, "pattern": format!("{pattern}{PARAMETER}") });
    let only = |keys: Value| json!({ "type": "object", "properties": keys, "additionalProperties": false, "minProperties": 1 });
    let text = schema_of("text");
    json!({
        "text": { "type": "string" },
        "word": { "type": ["string", "number", "boolean"] },
        "table": { "type": "object" },
        "parameter": matching(&["string"], ""),
        "boolean": matching(&["boolean", "string"], ""),
        "number": matching(&["integer", "string"], "^[0-9]+$|"),
        "size": matching(&["integer", "string"], "^[0-9]+ *(([kKmMgGtT][iI]?)?[bB])?$|"),
        "time": matching(&["string"], "^0$|^([0-9.]+ *[a-zµ]+ *)+$|"),
        "false": { "anyOf": [{ "const": false }, schema_of("parameter")] },
        "end": { "const": "end" },
        "lines": schema_of("text or selector"),
        "source": only(json!({ "from": text })),
        "image": only(json!({ "name": text, "built": text, "alias": text })),
        "file": { "anyOf": [text, schema_of("{text or source}")] },
        "mount": { "anyOf": [{ "enum": ["volume", "empty", "tmpfs"] }, schema_of("bind or volume or parameter")] },
        "bind": only(json!({ "from": text, "shared": schema_of("boolean"), "empty": schema_of("boolean") })),
        "volume": only(json!({ "volume": text, "empty": schema_of("boolean") })),
    })
}

/// Replaces each link of Markdown by its text.
fn without_links(sentence: &str) -> String {
    let Some((before, after)) = sentence.split_once("](") else { return sentence.to_owned() };
    let (start, text) = before.rsplit_once('[').expect("a link begins");
    format!("{start}{text}{}", without_links(after.split_once(')').expect("a link ends").1))
}

fn add_key(forms: &mut Value, tables: &str, [key, form, default, sentence]: [&str; 4]) {
    let mut schema = schema_of(form);
    if schema.get("$ref").is_some() {
        // Draft 7 ignores all that stands beside a reference.
        schema = json!({ "allOf": [schema] });
    }
    let default = if default.is_empty() { String::new() } else { format!(" Default: {default}.") };
    schema["description"] = without_links(&format!("{sentence}.{default}")).into();
    // These two only group keys for the parser.
    for table in tables.split(' ').filter(|table| !["container", "replicated"].contains(table)) {
        forms[table]["type"] = "object".into();
        forms[table]["additionalProperties"] = false.into();
        forms[table]["properties"][key] = schema.clone();
        if schema.get("$ref").is_none() {
            schema = schema_of(&format!("{table}/properties/{key}"));
        }
    }
}

#[test]
fn the_page_of_keys_and_the_schema_are_current() {
    let scratch = Scratch::new("reference-keys");
    let definitions = read_text(format!("{ROOT}/{KEYS}"));
    let mut forms = plain_forms();
    let mut page = String::new();
    let mut tables = "";
    for line in definitions.lines().filter(|line| !line.starts_with("//")) {
        if let Some(names) = line.strip_prefix('[').and_then(|line| line.strip_suffix(']')) {
            tables = names;
            page.extend(
                page.ends_with("\n\n").then_some("| key | type | default | meaning |\n|---|---|---|---|\n"),
            );
        } else if line.contains(" | ") {
            let cells = Vec::from_iter(line.split('|').map(str::trim));
            page += &format!("|`{}`|{}|{}|\n", cells[0], type_in_words(cells[1]), cells[2..].join("|"));
            add_key(&mut forms, tables, cells.try_into().expect("a key has four cells"));
        } else {
            page.extend([line, "\n"]);
        }
    }
    page += "\n## Choices\n\n";
    for (form, file) in CHOICES {
        let words = choices(&scratch, file);
        // Their guides explain these.
        if !["model", "fault"].contains(&form) {
            page += &format!("- *{form}*: `{}`\n", words.join("`, `"));
        }
        forms[form] = json!({ "anyOf": [{ "enum": words }, schema_of("parameter")] });
    }
    is_current("docs/simulating/keys.md", &format!("{page}\n<!-- written from {KEYS} by {RENEWAL} -->\n"));

    let mut schema =
        forms.as_object_mut().and_then(|forms| forms.remove("cluster")).expect("the top has keys");
    schema["$schema"] = "http://json-schema.org/draft-07/schema#".into();
    schema["title"] = "A cluster file of Seedfast".into();
    schema["definitions"] = forms;
    schema.sort_all_objects();
    // Indentation would double a file that projects keep. Each key still has its own line, for diffs.
    let text = schema.to_string().replace("},\"", "},\n\"") + "\n";
    for target in text.split("\"$ref\":\"#").skip(1).filter_map(|rest| rest.split('"').next()) {
        assert!(schema.pointer(target).is_some(), "{KEYS} uses the unknown form {target}");
    }
    is_current("repro/src/cluster.schema.json", &text);
}

#[test]
fn each_help_fits_a_terminal_and_has_a_valid_example() {
    let scratch = Scratch::new("reference-help");
    let run = |line: &str| in_directory(&scratch, line.trim()).exits(0).out;
    let manual = run("help --man");
    let commands = Vec::from_iter(manual.lines().filter_map(|line| line.strip_prefix(".SS ")));
    assert!(commands.contains(&"schema"), "{manual}");
    for command in commands.into_iter().chain([""]) {
        let help = run(&format!("help {command}"));
        assert_eq!(help, run(&format!("{command} --help")));
        assert!(help.lines().all(|line| line.chars().count() <= 80), "{help}");
        assert!(help.contains(&format!("Examples:\n  seedfast {command}")), "{help}");
        for example in
            help.lines().filter_map(|line| line.strip_prefix("  seedfast ")?.split(['>', '|']).next())
        {
            run(&format!("{} --help", example.trim()));
        }
    }
    in_directory(&scratch, "help rnu").exits(2).notes("'rnu'");
}

#[test]
fn bash_completes_a_flag() {
    let scratch = Scratch::new("reference-completions");
    let script = in_directory(&scratch, "completions bash").exits(0).out
        + "COMP_WORDS=(seedfast run --kee); COMP_CWORD=2; _seedfast seedfast --kee run; echo $COMPREPLY";
    let shell = std::process::Command::new("bash").arg(scratch.put("complete", script)).output();
    crate::binary::ended(shell).exits(0).prints("--keep-going");
}
