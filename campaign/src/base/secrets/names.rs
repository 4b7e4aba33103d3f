//! Recognises secrets by the name of a variable, header or parameter, and by the shape of a value.

/// Endings of a word that makes a name secret wherever it stands, as in `PGPASSWORD` or `TOKEN_GITHUB`.
const SECRET_ENDINGS: &str = "password passwords passwd passphrase pass pwd pw secret secrets token credential \
    credentials authorization signature key keys sessid sessionid";
/// Words that make a name secret only at its end. `AUTH_SERVICE` and `SESSION_STORE` are ordinary settings.
const SECRET_LAST_WORDS: &str =
    "auth authentication bearer cookie csrf hmac jwt otp pepper salt session sid sig xsrf";
/// Last words that add nothing, as in `X-Session-Id`.
const NEUTRAL_LAST_WORDS: &str = "id value";
/// Last words of a name whose value describes something, as in `PASSWORD_FILE`.
const DESCRIPTIVE_LAST_WORDS: &str = "algorithm bucket database db dir directory domain enabled expiry file header host \
    hostname image length lifetime method mode name path port prefix queue region size tag timeout topic ttl type user \
    username version";
/// Last words of a name whose value is an address, of which only a part can be secret.
const ADDRESS_LAST_WORDS: &str = "endpoint uri url";
/// The kinds of keys and tokens that identify data instead of granting access.
const PUBLIC_KINDS: &str = "cache continuation fencing foreign idempotency page partition primary public range routing \
    row shard sort";
/// The length from which a mix of letters and digits, or of cases, counts as generated.
const SHORTEST_GENERATED: usize = 8;
/// The length from which any word counts as generated.
const LONGEST_NAME: usize = 20;

fn is_among(word: &str, list: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

/// Splits `X-Api-Key`, `API_KEY` or `apiKey` into words in lower case, without numbers.
fn words_of(name: &str) -> Vec<String> {
    let mut spaced = String::new();
    let mut previous = ' ';
    for letter in name.chars() {
        if previous.is_ascii_lowercase() && letter.is_ascii_uppercase() {
            spaced.push(' ');
        }
        spaced.push(if letter.is_ascii_alphabetic() { letter.to_ascii_lowercase() } else { ' ' });
        previous = letter;
    }
    spaced.split_whitespace().map(str::to_owned).collect()
}

/// Whether the value under a name grants access.
pub(crate) fn is_secret_name(name: &str) -> bool {
    let mut words = words_of(name);
    words.pop_if(|last| is_among(last, NEUTRAL_LAST_WORDS));
    let Some(last) = words.last() else { return false };
    if is_among(last, DESCRIPTIVE_LAST_WORDS) || is_among(last, ADDRESS_LAST_WORDS) {
        return false;
    }
    let is_secret = |(index, word): (usize, &String)| {
        let is_public =
            index > 0 && is_among(word, "key keys token") && is_among(&words[index - 1], PUBLIC_KINDS);
        !is_public && word != "bypass" && SECRET_ENDINGS.split(' ').any(|ending| word.ends_with(ending))
    };
    is_among(last, SECRET_LAST_WORDS) || words.iter().enumerate().any(is_secret)
}

/// Whether a name says that its value is a name, a path or the like, whatever its shape.
pub(super) fn is_descriptive_name(name: &str) -> bool {
    words_of(name).last().is_some_and(|last| is_among(last, DESCRIPTIVE_LAST_WORDS))
}

/// Returns the parts of a value that look generated, such as the token in the path of a webhook.
pub(crate) fn generated_parts(value: &str) -> impl Iterator<Item = &str> {
    let is_mixed = |run: &str| {
        let bytes = run.as_bytes();
        let changes_case =
            bytes.windows(2).any(|pair| pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase());
        let has_digits = bytes.iter().any(u8::is_ascii_digit) && bytes.iter().any(u8::is_ascii_alphabetic);
        run.len() >= SHORTEST_GENERATED && (changes_case || has_digits)
    };
    let parts = value.split(|letter: char| !letter.is_ascii_alphanumeric() && !"-_+".contains(letter));
    parts.filter(move |part| part.len() >= LONGEST_NAME || part.split(['-', '_', '+']).any(is_mixed))
}

/// Whether a part of a value looks generated.
pub(crate) fn looks_generated(value: &str) -> bool {
    generated_parts(value).next().is_some()
}
