//! Reports of programs in Python and JavaScript: where they are stuck, and the requests that explain it.

use crate::cluster_file::in_directory;
use crate::fakes::Scratch;
use std::path::Path;

const PYTHON: &str = "/usr/bin/python3";
const NODE: &str = "/usr/bin/node";

/// A queue that responds to `PUT /job` and `GET /`, and late to `GET /slow`.
const QUEUE: &str = r#"
import socket, threading, time
jobs = []
def serve(peer):
    for words in map(str.split, peer.makefile()):
        if not words: continue
        time.sleep(0.5 * (words[1] == "/slow"))
        if words[0] == "PUT": jobs.append(words[1])
        body = "" if words[0] == "PUT" else jobs.pop(0) if jobs else words[1]
        peer.send(f"HTTP/1.1 200 OK\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())
listener = socket.create_server(("", 80))
while True: threading.Thread(target=serve, args=listener.accept()[:1]).start()
"#;

const CLIENT: &str = r#"
import socket, sys, time
peer = socket.create_connection(("queue", 80), timeout=0.2)
def ask(request):
    peer.send(f"{request} HTTP/1.1\r\n\r\n".encode())
    try: return peer.recv(43).decode().split("\n")[-1]
    except OSError: time.sleep(0.1)
"#;

/// Returns the report of a cluster whose programs have all these files, with single spaces. Skips without the interpreter.
fn report(name: &str, interpreter: &str, files: &[(&str, &str)], cluster: &str) -> Option<String> {
    if !Path::new(interpreter).exists() {
        seedfast_testkit::skip::leave_out(&format!("{interpreter} is not installed"));
        return None;
    }
    let scratch = Scratch::new(name);
    for (name, text) in files {
        let path = scratch.file(&format!("app/{name}"));
        std::fs::create_dir_all(Path::new(&path).parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    let cluster = cluster.replace("run = '", &format!("files = ['app'], command = '{interpreter} app/"));
    scratch.put("c.toml", format!("faults = []\nfaults_for = '1s'\nsettle = '5s'\n{cluster}"));
    let ran = in_directory(&scratch, "replay c.toml 0").exits(1);
    println!("{}", ran.out);
    Some(Vec::from_iter(ran.out.split_whitespace()).join(" "))
}

fn with_queue(name: &str, client: &str, cluster: &str) -> Option<String> {
    let files = [("broker.py", QUEUE), ("client.py", &format!("{CLIENT}{client}"))];
    report(
        name,
        PYTHON,
        &files,
        &format!("server.queue = {{ run = 'broker.py', ready.port = 80 }}\n{cluster}"),
    )
}

#[test]
fn threads_and_tasks_of_python_have_the_frames_of_their_library() {
    let library = "import asyncio, queue\ndef take(): queue.Queue().get()\nasync def acquire(): await asyncio.Event().wait()";
    let main = "import asyncio, sys, threading\nsys.path.append('app/site-packages')\nfrom pool import core\n\
        threading.Thread(target=lambda: core.take()).start()\nasync def pay(): await core.acquire()\nasyncio.run(pay())";
    let files = [("site-packages/pool/core.py", library), ("main.py", main)];
    let Some(text) = report("python-waits", PYTHON, &files, "client.c = { run = 'main.py' }") else { return };
    assert!(
        text.contains("at app/main.py:4, inside get (queue.py:") && text.contains("< take (pool/core.py:2)")
    );
    assert!(
        text.contains("task Task-1 awaits at app/main.py:5") && text.contains("< acquire (pool/core.py:3)")
    );
}

#[test]
fn an_idle_event_loop_shows_its_awaits_and_timers() {
    let library = "const waiting = [];\nexports.acquire = async function acquire() {\n\
        await new Promise((resolve) => waiting.push(resolve));\n};";
    let main = "async function pay() {\nawait 1;\nawait require('pool').acquire();\n}\npay();\nsetInterval(() => {}, 900);";
    let files = [("node_modules/pool/index.js", library), ("main.js", main)];
    let Some(text) = report("node-waits", NODE, &files, "client.c = { run = 'main.js' }") else { return };
    assert!(text.contains("a task awaits at app/main.js:3, inside acquire (pool/index.js:3)"));
    assert!(text.contains("a timer is pending at app/main.js:6") && !text.contains("futex"));
    assert!(!text.contains("the event loop"));
}

#[test]
fn a_busy_loop_is_located_in_its_script() {
    for (interpreter, name, script) in [
        (NODE, "clock.js", "function wait() { while (Date.now()); }\nwait();"),
        (PYTHON, "count.py", "def count(n):\n while n: n += 1\ncount(1)"),
    ] {
        let cluster =
            format!("spin_limit = '1s'\nserver.s = {{ run = '{name}' }}\njudges.done.at_end = 'done'");
        let Some(text) = report("script-loop", interpreter, &[(name, script)], &cluster) else { continue };
        assert!(text.contains(&format!("{name}:{}", script.lines().count() - 1)));
    }
}

#[test]
fn a_client_gives_up_at_its_timeout_and_not_when_it_closes() {
    let client = "reply = ask('GET /slow')\npeer.close()\nassert reply";
    let Some(text) = with_queue("gives-up", client, "test.c = { run = 'client.py' }") else { return };
    assert!(text.contains("GET /slow c-0 gives up after 0.200 s"));
}

#[test]
fn a_reply_to_another_request_leads_to_the_abandoned_one() {
    let client = "ask('GET /slow')\npeer.settimeout(9)\n\
        for n in range(10, 70): time.sleep(0.03); reply = ask(f'GET /k-{n}')\nassert reply == '/k-69', reply";
    let Some(text) = with_queue("abandoned", client, "test.c = { run = 'client.py' }") else { return };
    assert!(text.contains("GET /slow c-0 uses the connection again at"));
}

#[test]
fn a_stuck_worker_is_shown_with_the_first_job_that_it_never_took() {
    let client = "for n in range(10, 60):\n time.sleep(0.03)\n if sys.argv[1:]: ask(f'PUT /j-{n}')\n \
        elif ask('GET /') == '/j-22': time.sleep(999)";
    let cluster =
        "server.worker = { run = 'client.py', after = ['queue'] }\nclient.c = { run = 'client.py put' }
        judges.done.at_end = 'finished'";
    let Some(text) = with_queue("untaken", client, cluster) else { return };
    assert!(text.contains("PUT /j-23 => 200; no other host receives it from queue-0"));
    assert!(text.contains("worker-0: thread main waits in") && text.contains("at app/client.py:11"));
    assert!(!text.contains("queue-0: thread"));
}

#[test]
fn a_request_is_abandoned_after_a_short_timeout_and_an_earlier_pipeline() {
    // The second wait is like that of an event loop, whose timeout belongs to no socket.
    for wait in ["peer.settimeout(0.015)\ntry: peer.recv(1)\nexcept OSError: pass", "time.sleep(0.019)"] {
        let client = format!(
            "peer.send(b'GET /k-00 HTTP/1.1\\r\\n\\r\\n'); ask('GET /k-01'); peer.recv(43)\n\
            for n in range(10, 20): ask(f'GET /k-{{n}}')\n\
            peer.send(b'GET /slow HTTP/1.1\\r\\n\\r\\n')\n{wait}\npeer.settimeout(9)\n\
            for n in range(20, 70): reply = ask(f'GET /k-{{n}}')\nassert reply == '/k-69', reply"
        );
        let Some(text) = with_queue("short-timeout", &client, "test.c = { run = 'client.py' }") else {
            return;
        };
        assert!(text.contains("GET /slow c-0 uses the connection again at"));
    }
}

#[test]
fn the_main_thread_is_found_among_more_than_python_dumps() {
    let main = "import threading, time\n\
        for _ in range(105): threading.Thread(target=lambda: time.sleep(999)).start()\nthreading.Event().wait()";
    let Some(text) = report("many-threads", PYTHON, &[("main.py", main)], "client.c = { run = 'main.py' }")
    else {
        return;
    };
    assert!(
        text.contains("at app/main.py:3, inside wait") && text.contains("(and 104 more) at app/main.py:2")
    );
}

#[test]
fn a_chain_of_awaits_passes_through_async_generators() {
    let main = "import asyncio, contextlib\n@contextlib.asynccontextmanager\n\
        async def connection(): yield await asyncio.Event().wait()\n\
        async def listen():\n async with connection(): yield\n\
        async def consume():\n async for _ in listen(): pass\nasyncio.run(consume())";
    let Some(text) = report("generators", PYTHON, &[("main.py", main)], "client.c = { run = 'main.py' }")
    else {
        return;
    };
    assert!(text.contains("awaits at app/main.py:3"));
}

#[test]
fn an_event_loop_without_tasks_has_a_reason() {
    for (setup, reason) in [("", "a callback was dropped"), ("JSON.parse = null;", "heap snapshot failed")] {
        let main =
            format!("{setup} setInterval(() => {{}}, 900); (async () => await new Promise(() => {{}}))();");
        let Some(text) = report("no-task", NODE, &[("main.js", &main)], "client.c = { run = 'main.js' }")
        else {
            return;
        };
        assert!(text.contains(reason));
    }
}
