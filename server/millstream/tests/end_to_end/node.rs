//! A node in its own process, on ports that the system picks. Dropping it kills the process.

use std::fs::{self, File};
use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

const BINARY: &str = env!("CARGO_BIN_EXE_millstream");
/// Ample for a slow and busy machine. It only turns a hang into a failure.
const WAIT_MAX: Duration = Duration::from_secs(300);
const CHECK_INTERVAL: Duration = Duration::from_millis(100);
const SETTINGS: [&str; 4] = [
    "listeners=PLAINTEXT://127.0.0.1:0",
    "millstream.http.listeners=http://127.0.0.1:0",
    // The defaults of 50 partitions would make each start wait for their syncs.
    "offsets.topic.num.partitions=1",
    "transaction.state.log.num.partitions=1",
];

pub(crate) struct Node {
    process: Child,
    output: PathBuf,
}

impl Node {
    /// Runs `serve` or `demo` with its data in `directory`, and waits until the node is ready.
    pub(crate) fn start(directory: &Path, verb: &str) -> Node {
        let mut command = command(BINARY);
        command.arg(verb);
        for setting in SETTINGS {
            command.args(["--set", setting]);
        }
        Node::spawn(directory, command).ready()
    }

    /// Runs a line as if it were pasted into a shell, and waits until the node is ready.
    pub(crate) fn from_command_line(directory: &Path, line: &str) -> Node {
        let mut command = command("sh");
        command.args(["-c", &format!("exec {line}")]);
        Node::spawn(directory, command).ready()
    }

    /// Returns what a node prints before it exits with code 1.
    pub(crate) fn fail_to_start(directory: &Path, arguments: &[&str]) -> String {
        let mut command = command(BINARY);
        command.args(arguments);
        let mut node = Node::spawn(directory, command);

        let status = wait_for("the node to exit", || node.process.try_wait().unwrap());
        assert_eq!(status.code(), Some(1));
        node.output()
    }

    fn spawn(directory: &Path, mut command: Command) -> Node {
        let output = directory.join("output");
        command.current_dir(directory).stderr(File::create(&output).unwrap());
        let process = command.spawn().unwrap();
        Node { process, output }
    }

    fn ready(mut self) -> Node {
        wait_for("the node to start", || {
            assert_eq!(self.process.try_wait().unwrap(), None, "the node has exited");
            self.output().contains("\nWeb UI: ").then_some(())
        });
        self
    }

    /// Sends SIGKILL, so the node has no chance to write anything.
    pub(crate) fn kill(self) {
        drop(self);
    }

    /// Everything that the node has printed.
    pub(crate) fn output(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.output).unwrap()).into_owned()
    }

    /// The address that follows `label` in the node's greeting.
    fn address(&self, label: &str) -> String {
        let output = self.output();
        let line = output.lines().find_map(|line| line.strip_prefix(label)).unwrap();
        line.split(',').next().unwrap().to_owned()
    }

    /// Returns the JSON of a successful response.
    pub(crate) fn get(&self, path: &str) -> Option<Value> {
        let (status, body) = self.exchange("GET", path, "");
        (status == 200).then(|| serde_json::from_str(&body).unwrap())
    }

    /// Sends a request that must succeed.
    pub(crate) fn post(&self, path: &str, body: &Value) {
        let (status, response) = self.exchange("POST", path, &body.to_string());
        assert!(matches!(status, 200 | 201), "{path}: {status} {response}");
    }

    fn exchange(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let address = self.address("HTTP: http://");
        let mut stream = TcpStream::connect(&address).unwrap();
        stream.set_read_timeout(Some(WAIT_MAX)).unwrap();

        // With HTTP/1.0, the response is not chunked and ends with the connection.
        let length = body.len();
        let headers = format!("host: {address}\r\ncontent-type: application/json\r\ncontent-length: {length}");
        let request = format!("{method} {path} HTTP/1.0\r\n{headers}\r\n\r\n{body}");
        stream.write_all(request.as_bytes()).unwrap();

        let mut response = String::new();
        stream.read_to_string(&mut response).unwrap();
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        (status, body.to_owned())
    }

    /// Creates the pipelines of a YAML text.
    pub(crate) fn apply(&self, text: &str) {
        let file = self.output.with_file_name("pipelines.yaml");
        fs::write(&file, text).unwrap();
        self.run_client(&["apply", file.to_str().unwrap()]);
    }

    /// Reads the committed JSON values of a topic by the Kafka protocol.
    pub(crate) fn consume(&self, topic: &str) -> Vec<Value> {
        let lines = self.run_client(&["topic", "consume", topic, "--exit"]);
        lines.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// Runs a command that must succeed, and returns its output.
    pub(crate) fn run_client(&self, arguments: &[&str]) -> String {
        let mut client = command(BINARY);
        client.env("MILLSTREAM_BOOTSTRAP", self.address("Kafka clients: "));
        client.env("MILLSTREAM_URL", self.address("HTTP: "));

        let output = client.args(arguments).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        // Both fail only if the process has ended already.
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() {
            eprintln!("The node's output:\n{}", self.output());
        }
    }
}

/// A command without the developer's own settings for Millstream.
fn command(program: &str) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("MILLSTREAM") {
            command.env_remove(name);
        }
    }
    command.stdin(Stdio::null());
    command
}

/// Repeats `check` until it returns a value.
pub(crate) fn wait_for<T>(what: &str, mut check: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + WAIT_MAX;
    loop {
        if let Some(value) = check() {
            return value;
        }
        assert!(Instant::now() < deadline, "timed out waiting for {what}");
        std::thread::sleep(CHECK_INTERVAL);
    }
}
