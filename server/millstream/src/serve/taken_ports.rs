//! Tells the user what to do when another program uses one of the node's ports.
//!
//! Only default listeners get a ready command. One that the user has configured may be known to clients or other nodes, so the
//! advice names its key instead.

use std::io::ErrorKind;
use std::net::{Ipv4Addr, TcpListener, TcpStream};

use cli::output::shell_word;
use config::Configs;
use network::BindError;

const KAFKA_PORT: u16 = 9092;
const CONTROLLER_PORT: u16 = 9093;
const HTTP_PORT: u16 = 8080;
/// The search for a free port begins this far above the default, so that 9092 becomes 19092.
const PORT_DISTANCE: u16 = 10_000;
const PORTS_TRIED_MAX: u16 = 100;

const KAFKA_KEY: &str = "listeners";
const HTTP_KEY: &str = "millstream.http.listeners";
/// With any of these keys, a change of `listeners` alone would leave the configuration inconsistent.
const KAFKA_KEYS: [&str; 5] = [
    KAFKA_KEY,
    "advertised.listeners",
    "process.roles",
    "controller.quorum.voters",
    "controller.quorum.bootstrap.servers",
];

/// The listeners that the user has left at their defaults.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct DefaultListeners {
    kafka: bool,
    http: bool,
}

impl DefaultListeners {
    /// `given` has the keys of the file, the environment and the command line, without defaults.
    pub(crate) fn of_node(given: &Configs) -> Self {
        DefaultListeners {
            kafka: !KAFKA_KEYS.iter().any(|key| given.contains_key(*key)),
            http: !given.contains_key(HTTP_KEY),
        }
    }

    /// Adds advice to an error about a taken port, and returns other errors unchanged. The node's own sockets must be closed.
    pub(crate) fn advise(self, error: anyhow::Error) -> anyhow::Error {
        let mut causes = error.chain().filter_map(|cause| cause.downcast_ref::<std::io::Error>());
        if !causes.any(|cause| cause.kind() == ErrorKind::AddrInUse) {
            return error;
        }

        let failed_key = if error.is::<BindError>() { KAFKA_KEY } else { HTTP_KEY };
        let command_line: Vec<String> = std::env::args_os()
            .map(|word| word.to_string_lossy().into_owned())
            .collect();
        anyhow::anyhow!("{error:#}\n{}", self.advice(failed_key, &command_line, is_free))
    }

    fn advice(self, failed_key: &str, command_line: &[String], is_free: impl Fn(u16) -> bool) -> String {
        let is_default = if failed_key == KAFKA_KEY { self.kafka } else { self.http };
        let options = self.options(is_free).join(" ");
        if !is_default || options.is_empty() {
            return format!("Stop the program that uses this port, or change the port in the setting `{failed_key}`.");
        }

        // A value of --set can be a password, which must not reach a log.
        if command_line.iter().any(|word| word.starts_with("--set")) {
            return format!("Another program uses this port. To use other ports, add these options:\n\n  {options}");
        }

        let words: Vec<String> = command_line.iter().map(|word| shell_word(word)).collect();
        let command = words.join(" ");
        format!("Another program uses this port. To use other ports, run:\n\n  {command} {options}")
    }

    /// Replaces every taken default, not only the one that failed, so that the next start works.
    fn options(self, is_free: impl Fn(u16) -> bool) -> Vec<String> {
        let substitute = |default: u16| {
            let first = default + PORT_DISTANCE;
            (first..first + PORTS_TRIED_MAX).find(|port| is_free(*port))
        };
        let mut options = Vec::new();

        // Without a controller listener, the node picks a free port for it.
        if self.kafka
            && !(is_free(KAFKA_PORT) && is_free(CONTROLLER_PORT))
            && let Some(port) = substitute(KAFKA_PORT)
        {
            options.push(format!("--set {KAFKA_KEY}=PLAINTEXT://127.0.0.1:{port}"));
        }
        if self.http
            && !is_free(HTTP_PORT)
            && let Some(port) = substitute(HTTP_PORT)
        {
            options.push(format!("--set {HTTP_KEY}=http://127.0.0.1:{port}"));
        }
        options
    }
}

fn is_free(port: u16) -> bool {
    let address = (Ipv4Addr::LOCALHOST, port);
    let can_bind = TcpListener::bind(address).is_ok();

    // macOS allows that bind while another program listens on all addresses.
    can_bind && (cfg!(target_os = "linux") || TcpStream::connect(address).is_err())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn advice(given: &[&str], command_line: &[&str], taken: &[u16]) -> String {
        let given: Configs = given.iter().map(|key| (key.to_string(), String::new())).collect();
        let command_line: Vec<String> = command_line.iter().map(ToString::to_string).collect();
        let failed_key = if taken[0] == HTTP_PORT { HTTP_KEY } else { KAFKA_KEY };
        DefaultListeners::of_node(&given).advice(failed_key, &command_line, |port| !taken.contains(&port))
    }

    #[test]
    fn the_command_keeps_the_arguments_and_replaces_only_taken_ports() {
        let text = advice(
            &[],
            &["bin/millstream", "demo", "--data-dir", "my data"],
            &[8080, 18080],
        );

        let command = "bin/millstream demo --data-dir 'my data' --set millstream.http.listeners=http://127.0.0.1:18081";
        assert_eq!(text.lines().last().unwrap().trim(), command);
    }

    #[test]
    fn a_taken_controller_port_replaces_the_kafka_listeners() {
        let text = advice(&[], &["millstream", "serve"], &[9093]);

        assert!(text.ends_with("millstream serve --set listeners=PLAINTEXT://127.0.0.1:19092"));
    }

    #[test]
    fn values_of_the_command_line_are_not_repeated() {
        let command_line = ["millstream", "serve", "--set", "ssl.key.password=secret"];
        let text = advice(&["ssl.key.password"], &command_line, &[9092]);

        assert!(!text.contains("secret"), "{text}");
        assert!(text.ends_with("options:\n\n  --set listeners=PLAINTEXT://127.0.0.1:19092"));
    }

    #[test]
    fn a_configured_listener_gets_no_command() {
        let text = advice(
            &["advertised.listeners"],
            &["millstream", "serve", "a.properties"],
            &[9092, 8080],
        );

        assert!(text.ends_with("change the port in the setting `listeners`."), "{text}");
    }
}
