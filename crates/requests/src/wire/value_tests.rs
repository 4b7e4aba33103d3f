//! Statements, binary values and compressed data, each also damaged.

use super::compression::{MOST_INFLATED, decompressed};
use super::fuzz::fuzz;
use super::sql::{self, SqlDialect};
use super::text::{CUT_MARK, LONGEST_TEXT, escaped};
use super::{WireCursor, mysql, postgres, printable, protobuf};
use miniz_oxide::deflate::{compress_to_vec, compress_to_vec_zlib};

fn unhex(text: &str) -> Vec<u8> {
    (0..text.len()).step_by(2).map(|at| u8::from_str_radix(&text[at..at + 2], 16).unwrap()).collect()
}

#[track_caller]
fn assert_shows(bytes: &[u8], expected: &str, decode: impl Fn(&[u8]) -> String) {
    assert_eq!(decode(bytes), expected);
    fuzz(bytes, decode);
}

const POSTGRES: SqlDialect = SqlDialect { is_mysql: false, escaping_quotes: b"" };
const MYSQL: SqlDialect = SqlDialect { is_mysql: true, escaping_quotes: b"'\"" };

#[test]
fn each_dialect_has_its_own_comments_and_quotes() {
    let values = ["-3".into(), sql::literal(b"it's\t\n")];
    for (dialect, statement, shown) in [
        (MYSQL, "n=n--3 -- it's ?\n+? # ?\n,?", r"n=n--3 +-3 ,'it''s\t\n'"),
        (MYSQL, r#"'\'?  ' "\" #?" `\` ? $1"#, r#"'\'?  ' "\" #?" `\` -3 $1"#),
        (MYSQL, "/*/ /* ? */ /*!80000 ? */", "/*/ /* ? */ /*!80000 -3 */"),
        (POSTGRES, "$$a--b  $1$$ $x$ $$ $1 $x$ a$1 $1", "$$a--b  $1$$ $x$ $$ $1 $x$ a$1 -3"),
        (POSTGRES, r"E'''\'$1' like'\' $1 ` # ? $3", r"E'''\'$1' like'\' -3 ` # ? $3"),
        (POSTGRES, "/* /* */ $1 ' */ n-$1--x\r'open $1", "/* /* */ $1 ' */ n-(-3) 'open $1"),
    ] {
        assert_shows(statement.as_bytes(), shown, |bytes| dialect.statement(bytes, &values).text);
    }
}

#[test]
fn a_value_in_a_row_looks_like_no_other() {
    let values = ["a", "NULL", "b, c", "d "].map(|text| sql::literal(text.as_bytes()));
    assert_eq!(sql::rows(&[values.into()]), "1 row: (a, 'NULL', 'b, c', 'd ')");
}

#[test]
fn a_cut_is_marked() {
    assert_eq!(printable(&[b'7'; LONGEST_TEXT]).len(), LONGEST_TEXT);
    assert!(printable("€".repeat(LONGEST_TEXT).as_bytes()).ends_with(&format!("€{CUT_MARK}")));
    assert!(MYSQL.statement(&b"1 ".repeat(LONGEST_TEXT), &[]).text.ends_with(CUT_MARK));
}

#[test]
fn binary_values_of_postgres_read_as_the_server_prints_them() {
    for line in include_str!("postgres/values.txt").lines().filter(|line| !line.starts_with('#')) {
        let [oid, hex, text] = Vec::from_iter(line.splitn(3, ' '))[..] else { panic!("{line}") };
        let oid = oid.parse().unwrap();
        assert_shows(&unhex(hex), text, |bytes| {
            postgres::types::literal(oid, bytes).trim_matches('\'').into()
        });
    }
    assert_eq!(postgres::types::literal(0, b"1234"), "(unknown type, bytes '1234')");
    assert_eq!(postgres::types::literal(16_400, b"\x01"), r"(unknown type 16400, bytes '\x01')");
}

#[test]
fn binary_values_of_mysql_keep_signs_and_fractions() {
    for (kind, hex, shown) in [
        (10, "04ea070301", "'2026-03-01'"),
        (12, "0bea0703010c000578000000", "'2026-03-01 12:00:05.00012'"),
        (12, "0dea0703010c000500000000e2ff", "'2026-03-01 12:00:05-00:30'"),
        (11, "0c010200000001020320a10700", "'-49:02:03.5'"),
        (11, "00", "'00:00:00'"),
        (16, "0131", "b'110001'"),
        (4, "cdcccc3d", "0.1"),
        (255, "0131", "(unknown type 255, bytes '1')"),
    ] {
        assert_shows(&unhex(hex), shown, |bytes| {
            mysql::types::binary(&mut WireCursor::new(bytes), (kind, false)).unwrap_or_default()
        });
    }
}

#[test]
fn protobuf_shows_fields_by_number() {
    for (bytes, shown) in [
        (
            &b"\x0a\x02hi\x12\x03\x08\x96\x01\x1a\x02\x01\x02\x22\0"[..],
            r#"{1: "hi", 2: {1: 150}, 3: "\x01\x02", 4: ""}"#,
        ),
        (b"\x0a\x0b\x0a\x09order-777", r#"{1: {1: "order-777"}}"#),
        (b"\x08\xfd\xff\xff\xff\xff\xff\xff\xff\xff\x01", "{1: -3 (or 18446744073709551613)}"),
        (b"\x0d\0\0\x48\x41\x11\x01\0\0\0\0\0\0\0", "{1: 12.5 (or 1095237632), 2: 1 (or 5e-324)}"),
        (br#"{"a":1}"#, r#"'{"a":1}'"#),
    ] {
        assert_shows(bytes, shown, protobuf::message);
    }
}

#[test]
fn compressed_data_is_whole_or_marked() {
    let gunzip = |bytes: &[u8]| decompressed(bytes, "gzip", escaped);
    let mut member = unhex("1f8b08080000000002ff6e002b48cc4c51000070f993c105000000");
    assert_shows(&member.repeat(2), "paid paid ", gunzip);
    assert_eq!(gunzip(&member[..15]), "pa .. (cut: the gzip ends early)");
    assert_eq!(gunzip(&member[..26]), "paid  .. (cut: the gzip ends early)");
    assert_eq!([gunzip(b""), gunzip(b"{}")], ["", "(2 bytes of damaged gzip)"]);
    member[14] ^= 1;
    assert_eq!(gunzip(&member), "(27 bytes of damaged gzip)");
    let inflate = |length| {
        decompressed(&compress_to_vec(&vec![b'a'; length], 1), "deflate", |plain| plain.len().to_string())
    };
    assert_eq!(inflate(MOST_INFLATED), "1048576");
    assert!(inflate(MOST_INFLATED + 1).ends_with("a .. (cut: the deflate holds more than 1 MiB)"));
}

#[test]
fn no_beginning_of_a_deflated_body_passes_for_the_whole() {
    let body = b"paid ".repeat(20_000);
    for packed in [compress_to_vec(&body, 6), compress_to_vec_zlib(&body, 6)] {
        let inflate = |length| decompressed(&packed[..length], "deflate", |plain| plain.len().to_string());
        assert_eq!(inflate(packed.len()), "100000");
        for text in (1..packed.len()).map(inflate) {
            assert!(
                text.ends_with("the deflate ends early)") || text.ends_with("damaged deflate)"),
                "{text}"
            );
        }
        assert!(inflate(packed.len() - 1).starts_with("paid paid "));
    }
}

#[test]
fn a_secret_in_a_message_is_masked_before_its_quotes_are_escaped() {
    let text = super::protobuf::message(b"\x0a\x1a{\"password\":\"it's-hidden\"}");
    assert_eq!(text, r#"{1: "{\"password\":\"***\"}"}"#);
}
