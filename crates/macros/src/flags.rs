//! Derives the parser of the variable `SEEDFAST` from the attributes with which a struct declares its flags to clap.

use proc_macro::{TokenStream, TokenTree};

/// Splits tokens at their commas.
fn list(tokens: TokenStream) -> Vec<Vec<TokenTree>> {
    let tokens = Vec::from_iter(tokens);
    let parts = tokens.split(|token| token.to_string() == ",");
    parts.filter(|part| !part.is_empty()).map(<[_]>::to_vec).collect()
}

fn text(tokens: &[TokenTree]) -> String {
    TokenStream::from_iter(tokens.iter().cloned()).to_string()
}

/// Returns what the brackets among some tokens contain.
fn groups(tokens: impl IntoIterator<Item = TokenTree>) -> impl Iterator<Item = TokenStream> {
    tokens.into_iter().filter_map(|token| match token {
        TokenTree::Group(group) => Some(group.stream()),
        _ => None,
    })
}

/// Returns the line that initialises a field such as `#[arg(long, short)] pub jobs: Option<u16>`, and adds the
/// statement that lists its short flags to `shorts`.
fn initializer(field: Vec<TokenTree>, shorts: &mut String) -> String {
    let colon = field.iter().position(|token| token.to_string() == ":").expect("fields have names");
    let name = field[colon - 1].to_string();
    let kind = text(&field[colon + 1..]).replace(' ', "");
    let settings = Vec::from_iter(groups(field).flat_map(groups).flat_map(list));
    // A setting without a value, such as `long`, has the one that is `implied`.
    let setting = |key: &str, implied: &str| {
        let found = settings.iter().find(|setting| setting[0].to_string() == key)?;
        Some(found.get(2..).map_or(implied.to_owned(), text).replace(['"', '\''], ""))
    };
    if setting("flatten", "").is_some() {
        shorts.push_str(&format!("flags.extend(<{kind}>::short_flags());"));
        return format!("{name}: FromWords::from_words(words)?,");
    }
    let (Some(long), None) = (setting("long", &name.replace('_', "-")), setting("hide", "")) else {
        return format!("{name}: Default::default(),");
    };
    let flag = format!("\"--{long}\"");
    if let Some(letter) = setting("short", &name[..1]) {
        let fields = format!("short: \"-{letter}\", long: {flag}, has_value: {}", kind != "bool");
        shorts.push_str(&format!("flags.push(crate::options::words::ShortFlag {{ {fields} }});"));
    }
    let parse = setting("value_parser", "").unwrap_or_else(|| "str::parse".to_owned());
    let call = match (kind.as_str(), setting("default_value_t", "Default::default()")) {
        ("bool", _) => format!("flag({flag})"),
        ("Option<PathBuf>", _) => format!("path({flag})?"),
        _ if kind.starts_with("Vec<") => format!("list({flag})?"),
        (_, Some(default)) => format!("parsed({flag}, {parse})?.unwrap_or({default})"),
        _ => match setting("default_value", "") {
            Some(default) => format!("parsed({flag}, {parse})?.map_or_else(|| {parse}({default:?}), Ok)?"),
            None => format!("parsed({flag}, {parse})?"),
        },
    };
    format!("{name}: words.{call},")
}

pub(crate) fn derive(item: TokenStream) -> String {
    let [.., name, TokenTree::Group(fields)] = &Vec::from_iter(item)[..] else {
        panic!("flags are the named fields of a struct")
    };
    let mut shorts = String::new();
    let fields =
        String::from_iter(list(fields.stream()).into_iter().map(|field| initializer(field, &mut shorts)));
    format!(
        "#[automatically_derived]
        impl FromWords for {name} {{
            #[allow(unused_mut, clippy::vec_init_then_push)]
            fn short_flags() -> Vec<crate::options::words::ShortFlag> {{
                let mut flags = Vec::new();
                {shorts}
                flags
            }}

            fn from_words(
                words: &mut crate::options::words::CommandWords,
            ) -> Result<Self, crate::base::user_error::UserError> {{
                words.expand(&Self::short_flags());
                Ok(Self {{ {fields} }})
            }}
        }}"
    )
}
