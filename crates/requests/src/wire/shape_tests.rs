//! The names, subjects and access of requests, from their bytes.

use super::shape::DataAccess::{Cumulative, Read, Routine, Write};
use super::shape::RequestShape;
use super::sql::{SqlDialect, SqlRequest};
use super::{TypedRequest, decode};

fn sent(bytes: &str) -> RequestShape {
    let (_, exchanges) = decode(bytes.as_bytes(), b"", 0).expect(bytes);
    RequestShape::of(&exchanges[0].typed)
}

/// Commands are separated by `|`, and their arguments by commas.
fn redis(commands: &str) -> RequestShape {
    let framed = |command: &str| {
        let parts: Vec<_> = command.split(',').map(|part| format!("${}\r\n{part}\r\n", part.len())).collect();
        format!("*{}\r\n{}", parts.len(), parts.concat())
    };
    sent(&commands.split('|').map(framed).collect::<String>())
}

fn sql(query: &str) -> RequestShape {
    let dialect = SqlDialect { is_mysql: false, escaping_quotes: b"" };
    RequestShape::of(&dialect.statement(query.as_bytes(), &["'a; DELETE FROM b ('".to_owned()]).typed)
}

#[test]
fn a_command_has_a_name_and_a_subject() {
    let unknown = |bytes| RequestShape::of(&TypedRequest::of_unknown(bytes));
    for (shape, name, subject, access) in [
        (redis("rpush,queue:7,a"), "RPUSH", "queue:#", Cumulative),
        (redis("MULTI|HGET,a,b|TTL,c|EXEC"), "MULTI .. EXEC", "a", Read),
        (redis("MULTI|HGET,a,b|SET,c,x; INCR d|EXEC"), "MULTI .. EXEC", "c", Write),
        (redis("MULTI|DEL,a|INCR,b|EXEC"), "MULTI .. INCR .. EXEC", "b", Cumulative),
        (redis("HINCRBY,user:7,views,1"), "HINCRBY", "user:# views", Cumulative),
        (redis("FCALL,bump,1,views"), "FCALL", "bump views", Write),
        (redis("MULTI|EXEC"), "MULTI .. EXEC", "", Write),
        (redis("EVAL,return 1,1,job:4"), "EVAL", "job:#", Write),
        (redis("EVAL,return 1,0,value"), "EVAL", "", Write),
        (sent("DELETE /orders/17?force=1 HTTP/1.1\r\n\r\n"), "DELETE /orders/#", "", Write),
        (sent("POST /pay HTTP/1.1\r\n\r\n"), "POST /pay", "", Cumulative),
        (sent("POST /pay HTTP/1.1\r\nIdempotency-Key: 4\r\n\r\n"), "POST /pay", "", Write),
        (sql("UPDATE t SET \"paid\"=$1"), "UPDATE t", "paid", Write),
        (unknown(b"incr views 1\r\n"), "INCR", "views", Cumulative),
        (unknown(b"\x17\x03\x03\0\x01a"), "", "", Write),
        (unknown(b""), "", "", Write),
        (RequestShape::of(&SqlRequest::login().typed), "log in", "", Write),
    ] {
        assert_eq!((&*shape.name, &*shape.subject, shape.access), (name, subject, access));
    }
}

#[test]
fn a_statement_is_named_by_its_code_and_not_by_its_data() {
    for (query, name, access) in [
        ("/* app */ select count(*) from \"jobs\" for update", "SELECT FROM jobs", Read),
        ("SELECT EXTRACT(epoch FROM now()) FROM jobs;", "SELECT FROM jobs", Read),
        ("SELECT $1, 'x UPDATE y SET' /* INSERT INTO z */ FROM jobs", "SELECT FROM jobs", Read),
        ("SELECT pg_backend_pid()", "SELECT pg_backend_pid", Read),
        ("SELECT now(), nextval('s')", "SELECT now", Write),
        ("SELECT * FROM fetch_job('a')", "SELECT FROM fetch_job", Write),
        ("WITH due AS (UPDATE jobs SET tries = tries + 1) SELECT 1", "UPDATE jobs", Cumulative),
        ("BEGIN; INSERT INTO jobs(id) VALUES (1) ON CONFLICT DO NOTHING; COMMIT;", "INSERT INTO jobs", Write),
        ("DELETE FROM app48cbd6d230d6d1c8.job", "DELETE FROM job", Write),
        ("SET a = 'b;c';SET d = 1; SELECT 1", "SET", Routine),
        ("SET a = 1;TRUNCATE jobs", "SET", Write),
    ] {
        let shape = sql(query);
        assert_eq!((&*shape.name, shape.access), (name, access), "{query}");
    }
}

#[test]
fn values_do_not_distinguish_statements_but_columns_do() {
    let are_alike = |one, other| sql(one).detail == sql(other).detail;
    assert!(are_alike("UPDATE t SET a = 'x' WHERE id = 1", "UPDATE t SET a = 'y' WHERE id = 22"));
    assert!(are_alike("DELETE FROM app48cbd6d230d6d1c8.job", "DELETE FROM app9f01aa7be2c4e5f3.job"));
    assert!(!are_alike("UPDATE t SET a = 1", "UPDATE t SET b = 1"));
}

#[test]
fn the_details_whose_hash_is_in_stored_kinds_stay() {
    assert_eq!(redis("multi|set,job:17,a|set,job:4,b|del,my lock|exec").detail, "SET job:#;DEL 'my;");
    assert_eq!(redis(&format!("evalsha,{},0", "a".repeat(40))).detail, format!("evalsha {}", "a".repeat(32)));
}

#[test]
fn the_key_of_a_read_of_streams_follows_its_options() {
    for command in ["XREAD BLOCK 5 STREAMS jobs 0", "xreadgroup group a b count 1 streams jobs >"] {
        assert_eq!(RequestShape::of(&super::TypedRequest::of_unknown(command.as_bytes())).subject, "jobs");
    }
}
