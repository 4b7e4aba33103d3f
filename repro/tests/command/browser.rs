//! Drives a headless Chromium over the DevTools protocol. An error or a warning in the page fails the test.
//!
//! Without a browser the tests are left out. `SEEDFAST_BROWSER` names one.

use crate::fakes::Scratch;
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, Write};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::Duration;

/// Maximum time for which the browser may send nothing.
const PATIENCE: Duration = Duration::from_secs(120);

pub(crate) struct Browser {
    child: Child,
    messages: Receiver<Vec<u8>>,
    session: Option<Value>,
    is_loaded: bool,
    /// The frame in which expressions are evaluated, instead of the page.
    context: Option<Value>,
}

fn executable() -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let names = ["chromium", "chromium-browser", "google-chrome", "chrome"];
    let mut candidates = std::env::split_paths(&path).flat_map(|folder| names.map(|name| folder.join(name)));
    std::env::var_os("SEEDFAST_BROWSER").map(PathBuf::from).or_else(|| candidates.find(|file| file.is_file()))
}

impl Browser {
    pub(crate) fn start(scratch: &Scratch) -> Option<Browser> {
        let Some(executable) = executable() else {
            seedfast_testkit::skip::leave_out(
                "no browser in PATH (install Debian's `chromium`, or name one with SEEDFAST_BROWSER)",
            );
            return None;
        };
        // Chromium expects the pipes of the protocol as descriptors 3 and 4.
        let mut child = Command::new("sh")
            .args(["-c", r#"exec "$0" "$@" 3<&0 4>&1 </dev/null >/dev/null 2>&1"#])
            .arg(executable)
            .args([
                "--headless",
                "--no-sandbox",
                "--disable-gpu",
                "--no-first-run",
                "--disable-dev-shm-usage",
            ])
            .args([
                "--disable-background-networking",
                // Otherwise a sandboxed frame is a target of its own.
                "--disable-features=IsolateSandboxedIframes",
                "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
            ])
            .arg(format!("--user-data-dir={}", scratch.file("profile")))
            .args(["--remote-debugging-pipe", "about:blank"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the browser starts");
        let (output, (sender, messages)) =
            (BufReader::new(child.stdout.take().expect("it is piped")), mpsc::channel());
        std::thread::spawn(move || {
            output.split(0).map_while(Result::ok).try_for_each(|bytes| sender.send(bytes))
        });
        let mut browser = Browser { child, messages, session: None, is_loaded: false, context: None };
        let target = browser.call("Target.createTarget", json!({ "url": "about:blank" }));
        let attached =
            browser.call("Target.attachToTarget", json!({ "targetId": target["targetId"], "flatten": true }));
        browser.session = Some(attached["sessionId"].clone());
        for domain in ["Runtime", "Log", "Page"] {
            browser.call(&format!("{domain}.enable"), json!({}));
        }
        browser.resize(1500, 800);
        Some(browser)
    }

    fn receive(&mut self, during: &Value) -> Value {
        let bytes = self.messages.recv_timeout(PATIENCE).unwrap_or_else(|error| panic!("{during}: {error}"));
        let message: Value = serde_json::from_slice(&bytes).expect("the browser sends JSON");
        let is_problem = match message["method"].as_str() {
            Some("Runtime.exceptionThrown" | "Runtime.consoleAPICalled") => true,
            Some("Log.entryAdded") => message["params"]["entry"]["level"] == "error",
            _ => message["error"].is_object() || message["result"]["exceptionDetails"].is_object(),
        };
        assert!(!is_problem, "{during}: {message:#}");
        self.is_loaded |= message["method"] == "Page.loadEventFired";
        message
    }

    fn call(&mut self, method: &str, parameters: Value) -> Value {
        let mut request = json!({ "id": 1, "method": method });
        request["params"] = parameters;
        if let Some(session) = &self.session {
            request["sessionId"] = session.clone();
        }
        let input = self.child.stdin.as_mut().expect("it is piped");
        input.write_all(format!("{request}\0").as_bytes()).expect("the browser runs");
        loop {
            if let Some(result) = self.receive(&request).get_mut("result") {
                return result.take();
            }
        }
    }

    pub(crate) fn open(&mut self, url: &str) {
        self.load("Page.navigate", json!({ "url": url }));
    }

    pub(crate) fn reload(&mut self) {
        self.load("Page.reload", json!({}));
    }

    fn load(&mut self, method: &str, parameters: Value) {
        self.is_loaded = false;
        self.call(method, parameters.clone());
        while !self.is_loaded {
            self.receive(&parameters);
        }
    }

    /// Runs `work` with the document of a frame. The variables of the frame's scripts are out of its reach.
    pub(crate) fn in_frame<T>(&mut self, index: usize, work: impl FnOnce(&mut Self) -> T) -> T {
        let frames = self.call("Page.getFrameTree", json!({}));
        let frame = json!({ "frameId": frames["frameTree"]["childFrames"][index]["frame"]["id"] });
        self.context = Some(self.call("Page.createIsolatedWorld", frame)["executionContextId"].take());
        let result = work(self);
        self.context = None;
        result
    }

    pub(crate) fn resize(&mut self, width: u32, height: u32) {
        let metrics = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", metrics);
    }

    pub(crate) fn evaluate(&mut self, expression: &str) -> Value {
        let mut parameters = json!({ "expression": expression, "awaitPromise": true, "returnByValue": true });
        if let Some(context) = &self.context {
            parameters["contextId"] = context.clone();
        }
        self.call("Runtime.evaluate", parameters)["result"]["value"].take()
    }

    pub(crate) fn wait_for(&mut self, condition: &str) {
        self.evaluate(&format!(
            "(async () => {{ while (!({condition})) await new Promise((done) => setTimeout(done, 10)); }})()"
        ));
    }

    /// Presses a key, named as in `KeyboardEvent.key`.
    pub(crate) fn press(&mut self, key: &str) {
        let text = if key == "Enter" { "\r" } else { "" };
        self.call("Input.dispatchKeyEvent", json!({ "type": "keyDown", "key": key, "text": text }));
        self.call("Input.dispatchKeyEvent", json!({ "type": "keyUp", "key": key }));
    }

    /// Scrolls an element into view, and returns the point at its centre.
    pub(crate) fn centre(&mut self, selector: &str) -> Value {
        self.evaluate(&format!(
            "{{ const target = document.querySelector({selector:?});
               target.scrollIntoView({{ block: 'nearest' }});
               const {{ x, y, width, height }} = target.getBoundingClientRect();
               ({{ x: x + width / 2, y: y + height / 2 }}) }}"
        ))
    }

    /// Clicks at the centre of an element, on whatever is in front there.
    pub(crate) fn click(&mut self, selector: &str) {
        let point = self.centre(selector);
        self.click_at(&point, 1);
    }

    /// Clicks at a point. The `count` of the second click of a double click is 2.
    pub(crate) fn click_at(&mut self, point: &Value, count: u8) {
        for kind in ["mousePressed", "mouseReleased"] {
            self.mouse(point, json!({ "type": kind, "button": "left", "clickCount": count }));
        }
    }

    pub(crate) fn hover(&mut self, point: &Value) {
        self.mouse(point, json!({ "type": "mouseMoved" }));
    }

    /// Turns the wheel, downwards if `pixels` is positive.
    pub(crate) fn wheel(&mut self, point: &Value, pixels: i32) {
        self.mouse(point, json!({ "type": "mouseWheel", "deltaX": 0, "deltaY": pixels }));
    }

    fn mouse(&mut self, point: &Value, mut event: Value) {
        event["x"] = point["x"].clone();
        event["y"] = point["y"].clone();
        self.call("Input.dispatchMouseEvent", event);
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
