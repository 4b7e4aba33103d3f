//! Recognises secrets by the name of a variable, header or parameter, and by the shape of a value.

/// Endings of a word that makes a name secret wherever it stands, as in `PGPASSWORD` or `TOKEN_GITHUB`.
const SECRET_ENDINGS: &str = "password passwords passwd passphrase pass pwd pw secret secrets token credential \
    credentials authorization signature key keys sessid sessionid";
/// Words that make a name secret only at its end. `SESSION_STORE` is an ordinary setting.
const SECRET_LAST_WORDS: &str =
    "authentication basicauth bearer cookie csrf hmac jwt oauth otp pepper salt session sid sig xsrf";
/// Last words that add nothing, as in `X-Session-Id`.
const NEUTRAL_LAST_WORDS: &str = "id value";
/// Last words of a name whose value only describes a secret, as in `PASSWORD_FILE`.
const METADATA_LAST_WORDS: &str = "algorithm backend days dir directory domain enabled expiry file host hostname hours \
    image length lifetime method minutes mode name path port prefix provider seconds service size timeout ttl type \
    version";
/// Last words of a name whose value is a name, unless another word says otherwise, as in `PASSWORD_DB`.
const NAMING_LAST_WORDS: &str = "bucket database db header queue region tag topic user username";
/// Last words of a name whose value is an address, of which only a part can be secret.
const ADDRESS_LAST_WORDS: &str = "addr address endpoint uri url";
/// Last words of a name whose value looks random but is public.
const IDENTIFIER_LAST_WORDS: &str = "checksum commit digest id revision sha uuid";
/// The kinds of keys and tokens that identify data instead of granting access.
const PUBLIC_KINDS: &str = "cache continuation fencing foreign idempotency page partition primary public range routing \
    row shard sort";
/// The first steps by which a path of a file differs from that of a URL, and from base64.
const PATH_STARTS: &str =
    ". .. ~ /app /bin /data /dev /etc /home /lib /media /mnt /opt /root /run /sbin /srv /tmp /usr /var";
const FILE_EXTENSIONS: &str =
    "cer conf crt db der ini jks json key log p12 pem pfx pub sock toml txt yaml yml";
/// The length from which a mix of letters and digits, or of cases, counts as generated.
const SHORTEST_GENERATED: usize = 8;
/// The length from which any word counts as generated.
const LONGEST_NAME: usize = 20;
/// The number of digits up to which a number is a port or a size.
const LONGEST_QUANTITY: usize = 5;
/// The number of changes between letters and digits, or to upper case, from which a word may be random.
const FEWEST_RANDOM_CHANGES: usize = 3;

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

fn has_secret_word(words: &[String]) -> bool {
    words.iter().enumerate().any(|(index, word)| {
        let is_public =
            index > 0 && is_among(word, "key keys token") && is_among(&words[index - 1], PUBLIC_KINDS);
        let has_ending = SECRET_ENDINGS.split(' ').any(|ending| word.ends_with(ending));
        word == "auth" || (has_ending && !is_public && word != "bypass")
    })
}

/// Whether the value under a name grants access.
pub fn is_secret_name(name: &str) -> bool {
    let mut words = words_of(name);
    words.pop_if(|last| is_among(last, NEUTRAL_LAST_WORDS));
    let Some(last) = words.last() else { return false };
    if is_among(last, METADATA_LAST_WORDS) || is_among(last, ADDRESS_LAST_WORDS) {
        return false;
    }
    is_among(last, SECRET_LAST_WORDS) || has_secret_word(&words)
}

/// Whether the value under a name is a secret whatever its shape, unlike a token, which may be a counter.
pub(super) fn is_password_name(name: &str) -> bool {
    is_secret_name(name) && ["pass", "secret"].iter().any(|part| name.to_ascii_lowercase().contains(part))
}

/// Whether a name is just `key`, which is more often that of a record than that of a secret.
pub(super) fn is_bare_key(name: &str) -> bool {
    matches!(&words_of(name)[..], [word] if is_among(word, "key keys"))
}

/// Whether a value only repeats its name, as the label of a form does.
pub(super) fn is_label(name: &str, value: &str) -> bool {
    let of_name = words_of(name);
    value.split([' ', '-', '_']).all(|word| of_name.contains(&word.to_ascii_lowercase()))
}

/// Whether a value is a word such as `secret`, which most code contains.
pub(super) fn is_secret_word(value: &str) -> bool {
    is_among(&value.to_ascii_lowercase(), SECRET_ENDINGS)
}

/// Whether a name says that its value is a name, a path or the like, whatever its shape.
pub(super) fn is_descriptive_name(name: &str) -> bool {
    let words = words_of(name);
    words.last().is_some_and(|last| is_among(last, METADATA_LAST_WORDS) || is_among(last, NAMING_LAST_WORDS))
        && !has_secret_word(&words)
}

/// Whether a name says that its value identifies something, as `GIT_COMMIT` and `CLUSTER_ID` do.
pub(super) fn is_identifier_name(name: &str) -> bool {
    words_of(name).last().is_some_and(|last| is_among(last, IDENTIFIER_LAST_WORDS))
}

/// Whether a value is a number as short as a port or a size.
pub(super) fn is_short_number(value: &str) -> bool {
    value.len() <= LONGEST_QUANTITY && value.bytes().all(|byte| byte.is_ascii_digit())
}

/// Whether a setting is a bound, such as `MAX_KEYS=1000000` or `PASSWORD_MIN=1000`.
pub(super) fn is_bound(name: &str, value: &str) -> bool {
    value.bytes().all(|byte| byte.is_ascii_digit())
        && words_of(name).iter().any(|word| is_among(word, "limit max min"))
}

/// Whether a value is the path of a file, or a list of such paths.
pub(super) fn is_file_path(value: &str) -> bool {
    value.split(':').all(|path| {
        let has_start = PATH_STARTS.split(' ').any(|start| {
            path.strip_prefix(start).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        });
        let has_extension = path.rsplit_once('.').is_some_and(|(_, end)| is_among(end, FILE_EXTENSIONS));
        let has_plain_steps = path.starts_with('/') && path[1..].contains('/') && !looks_generated(path);
        path.chars().all(|letter| letter.is_alphanumeric() || "/._-~".contains(letter))
            && (has_start || has_extension || has_plain_steps)
    })
}

/// Removes the word that precedes the token in a header `Authorization`.
pub(super) fn without_scheme(value: &str) -> &str {
    match value.split_once(' ') {
        Some((scheme, token)) if is_among(&scheme.to_ascii_lowercase(), "basic bearer token") => token,
        _ => value,
    }
}

/// Whether a value is `$NAME`, `${NAME}` or `$(command)`, which only stand for a secret.
pub(super) fn is_reference(value: &str) -> bool {
    let Some(rest) = value.strip_prefix('$').map(|rest| rest.trim_start_matches('$')) else { return false };
    let is_name = |name: &str| {
        name.starts_with(|letter: char| letter.is_ascii_alphabetic() || letter == '_')
            && name.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
    };
    // A password may begin with a dollar sign too.
    let is_usual = rest == rest.to_ascii_uppercase() || !looks_generated(rest);
    rest.starts_with('(')
        || rest.strip_prefix('{').is_some_and(|name| is_name(name.trim_end_matches('}')))
        || (is_name(rest) && is_usual)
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

/// Whether letters and digits, or cases, alternate in a word more often than in `Xmx1024m` or `ExitOnOutOfMemoryError`.
pub(super) fn looks_random(word: &str) -> bool {
    let is_frequent = |is_change: fn(&[u8]) -> bool| {
        word.as_bytes().windows(2).filter(|pair| is_change(pair)).count() >= FEWEST_RANDOM_CHANGES
    };
    let has_many_capitals = 3 * word.bytes().filter(u8::is_ascii_uppercase).count() >= word.len();
    is_frequent(|pair| pair.iter().any(u8::is_ascii_digit) && pair.iter().any(u8::is_ascii_alphabetic))
        || (has_many_capitals
            && is_frequent(|pair| pair[0].is_ascii_lowercase() && pair[1].is_ascii_uppercase()))
}

/// Whether a part of a value looks generated.
pub fn looks_generated(value: &str) -> bool {
    generated_parts(value).next().is_some()
}
