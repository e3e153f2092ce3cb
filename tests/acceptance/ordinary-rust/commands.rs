//! A transform that runs the command in each value.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use millstream_sdk::{Descriptor, Output, Plugin, Row, Transform, host, transform};

struct Commands;

impl Plugin for Commands {
    const SECRET_PARAMETERS: &'static [&'static str] = &["token"];

    fn describe() -> Descriptor {
        Descriptor::new("commands", "0.1.0", "").required("token", "")
    }

    fn start() -> Result<Self, String> {
        Ok(Commands)
    }
}

impl Transform for Commands {
    fn transform(&mut self, row: &Row<'_>, output: &mut Output) -> Result<(), String> {
        let text = std::str::from_utf8(row.value().unwrap()).unwrap();
        let (command, argument) = text.split_once(' ').unwrap_or((text, ""));

        output.row(row.key(), Some(run(command, argument).as_bytes()));
        Ok(())
    }
}

fn run(command: &str, argument: &str) -> String {
    match command {
        "now" => SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap()
            .as_millis()
            .to_string(),
        "clock-difference" => format!("{} ms", chrono::Local::now().timestamp_millis() - host::now()),
        "random" => format!("{} {}", rand::random::<u64>(), uuid::Uuid::new_v4()),
        "mask" => regex::Regex::new("[0-9]+")
            .unwrap()
            .replace_all(argument, "#")
            .into_owned(),
        "print" => {
            println!("to standard output");
            eprintln!("to standard error");
            "done".to_owned()
        }
        "sleep" => {
            std::thread::sleep(Duration::from_secs(3600));
            "done".to_owned()
        }
        "panic" => panic!("out of cheese"),
        "read" if std::fs::read(argument).is_err() => "no such file".to_owned(),
        "connect" if std::net::TcpStream::connect(argument).is_err() => "not connected".to_owned(),
        "environment" => format!("found {} variables", std::env::vars().count()),
        "secret" => host::config("token").unwrap(),
        _ => "done".to_owned(),
    }
}

transform!(Commands);
