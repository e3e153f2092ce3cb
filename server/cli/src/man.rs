//! `man`: renders the command definitions as one manual page in roff.
//!
//! The page has no date and no values from the environment, so that packages are reproducible.

use clap::{Arg, Command};

#[must_use]
pub fn page(mut root: Command) -> String {
    root.build();
    let mut lines = vec![
        format!(
            ".TH MILLSTREAM 1 \"\" \"millstream {}\" \"User Commands\"",
            env!("CARGO_PKG_VERSION")
        ),
        ".nh\n.ad l\n.SH NAME\nmillstream \\- streaming platform compatible with Apache Kafka".to_owned(),
        ".SH SYNOPSIS\n.B millstream\n[OPTIONS] COMMAND\n.SH DESCRIPTION".to_owned(),
    ];
    lines.extend(description(&root));
    lines.push(".SH OPTIONS\nEvery command accepts these options.".to_owned());
    lines.extend(root.get_arguments().map(argument));
    lines.extend(closing_text(&root));
    lines.push(".SH COMMANDS".to_owned());
    subcommands(&root, &root, "millstream", &mut lines);
    lines.join("\n")
}

fn subcommands(root: &Command, parent: &Command, path: &str, lines: &mut Vec<String>) {
    for command in parent.get_subcommands().filter(|command| command.get_name() != "help") {
        let path = format!("{path} {}", command.get_name());
        lines.push(format!(".SS \"{}\"", escape(&path)));
        lines.extend(description(command));
        lines.push(format!(".PP\n{}", escape(&command.clone().render_usage().to_string())));
        for arg in command.get_arguments() {
            if !arg.is_hide_set() && root.get_arguments().all(|shared| shared.get_id() != arg.get_id()) {
                lines.push(argument(arg));
            }
        }
        lines.extend(closing_text(command));
        subcommands(root, command, &path, lines);
    }
}

fn description(command: &Command) -> Option<String> {
    let text = command.get_long_about().or(command.get_about())?;
    Some(escape(&text.to_string()))
}

/// Examples and exit codes, with their line breaks.
fn closing_text(command: &Command) -> Option<String> {
    Some(format!(
        ".PP\n.nf\n{}\n.fi",
        escape(&command.get_after_help()?.to_string())
    ))
}

fn argument(arg: &Arg) -> String {
    let name = match (arg.get_short(), arg.get_long()) {
        (Some(short), Some(_)) => format!("-{short}, {arg}"),
        _ => arg.to_string(),
    };
    let mut text: Vec<String> = Vec::new();
    text.extend(arg.get_long_help().or(arg.get_help()).map(ToString::to_string));
    if arg.get_action().takes_values() {
        let values: Vec<String> = arg
            .get_possible_values()
            .iter()
            .map(|value| value.get_name().to_owned())
            .collect();
        if !values.is_empty() {
            text.push(format!("[possible values: {}]", values.join(", ")));
        }
        text.extend(
            arg.get_default_values()
                .iter()
                .map(|value| format!("[default: {}]", value.to_string_lossy())),
        );
    }
    text.extend(arg.get_env().map(|name| format!("[env: {}]", name.to_string_lossy())));
    format!(".TP\n\\fB{}\\fR\n{}", escape(&name), escape(&text.join("\n")))
}

/// Keeps roff from interpreting the text, and from replacing the quotes and hyphens that readers copy into a shell.
fn escape(text: &str) -> String {
    let text = text
        .replace('\\', "\\e")
        .replace('-', "\\-")
        .replace('\'', "\\(aq")
        .replace('`', "\\(ga");
    let lines = text.lines().map(|line| match line {
        "" => ".sp".to_owned(),
        _ if line.starts_with('.') => format!("\\&{line}"),
        _ => line.to_owned(),
    });
    lines.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_cannot_become_a_roff_request() {
        assert_eq!(escape(".a\n\n'\\t"), "\\&.a\n.sp\n\\(aq\\et");
    }
}
