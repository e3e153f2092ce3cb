//! `ssl.principal.mapping.rules`: turns the subject of a certificate into a user name (KIP-371).

use regex_lite::Regex;

/// The rules in their order. The first that matches the whole subject wins.
#[derive(Clone, Debug)]
pub struct PrincipalRules(Vec<Rule>);

#[derive(Clone, Debug)]
enum Rule {
    /// The subject as it is.
    Default,
    Replace {
        pattern: Regex,
        /// In the syntax of [`Regex`].
        replacement: String,
        /// `L` or `U`.
        case: Option<char>,
    },
}

impl PrincipalRules {
    /// Reads rules such as `RULE:^CN=(.*?),OU=Users.*$/$1/L, DEFAULT`.
    ///
    /// # Errors
    /// What is wrong with the first invalid rule.
    pub fn parse(text: &str) -> Result<Self, String> {
        let (mut rules, mut rest) = (Vec::new(), text.trim());
        while !rest.is_empty() {
            let invalid = || format!("expected DEFAULT or RULE:PATTERN/REPLACEMENT/ at `{rest}`");
            let (rule, after) = match rest.strip_prefix("DEFAULT") {
                Some(after) => (Rule::Default, after),
                None => {
                    let (pattern, after) = rest.strip_prefix("RULE:").and_then(up_to_slash).ok_or_else(invalid)?;
                    let (replacement, after) = up_to_slash(after).ok_or_else(invalid)?;
                    let case = after.chars().next().filter(|it| ['L', 'U'].contains(it));
                    (
                        Rule::new(pattern, replacement, case)?,
                        &after[usize::from(case.is_some())..],
                    )
                }
            };
            rules.push(rule);
            rest = match after.trim_start() {
                "" => "",
                after => after.strip_prefix(',').ok_or_else(invalid)?.trim_start(),
            };
        }
        Ok(PrincipalRules(rules))
    }

    /// `None` if no rule matches.
    #[must_use]
    pub fn user_of(&self, subject: &str) -> Option<String> {
        self.0.iter().find_map(|rule| {
            let Rule::Replace {
                pattern,
                replacement,
                case,
            } = rule
            else {
                return Some(subject.to_owned());
            };
            let mut user = String::new();
            pattern.captures(subject)?.expand(replacement, &mut user);
            Some(match case {
                Some('L') => user.to_lowercase(),
                Some(_) => user.to_uppercase(),
                None => user,
            })
        })
    }
}

impl Rule {
    fn new(pattern: &str, java_replacement: &str, case: Option<char>) -> Result<Self, String> {
        // The first attempt keeps a pattern from closing the group around it.
        let compiled = Regex::new(pattern).and_then(|_| Regex::new(&format!("^(?:{pattern})$")));
        let compiled = compiled.map_err(|error| format!("cannot use the pattern `{pattern}`: {error}"))?;
        let (mut replacement, mut characters) = (String::new(), java_replacement.chars().peekable());
        while let Some(character) = characters.next() {
            let group = characters.peek().and_then(|it| it.to_digit(10));
            match (character, group.filter(|it| (*it as usize) < compiled.captures_len())) {
                // Java ends the number of a group at a letter, which `Regex` would take for a part of its name.
                ('$', Some(group)) => {
                    replacement += &characters.next().map_or(String::new(), |_| format!("${{{group}}}"))
                }
                ('$', None) if characters.peek() == Some(&'{') => replacement.push('$'),
                ('$', None) => replacement += "$$",
                ('\\', _) => replacement += &String::from_iter(characters.next()).replace('$', "$$"),
                _ => replacement.push(character),
            }
        }
        Ok(Rule::Replace {
            pattern: compiled,
            replacement,
            case,
        })
    }
}

/// Splits at the first slash that no backslash escapes.
fn up_to_slash(text: &str) -> Option<(&str, &str)> {
    let mut is_escaped = false;
    let at = text.find(|character| {
        let is_end = character == '/' && !is_escaped;
        is_escaped = character == '\\' && !is_escaped;
        is_end
    })?;
    Some((&text[..at], &text[at + 1..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_rule_that_matches_the_whole_subject_wins() {
        let text = r"RULE:CN=(.*?),OU=Apps/$1_app/L, RULE:^CN=a\/(\w{1,2}),O=(.*)$/$2@$1$3/U,RULE:CN=x/y/,DEFAULT";
        let rules = PrincipalRules::parse(text).unwrap();
        for (subject, user) in [
            ("CN=Billing,OU=Apps", "billing_app"),
            ("CN=a/b,O=c", "C@B$3"),
            ("CN=Billing,OU=Apps,O=Evil", "CN=Billing,OU=Apps,O=Evil"),
        ] {
            assert_eq!(rules.user_of(subject).as_deref(), Some(user));
        }
        assert_eq!(PrincipalRules::parse("RULE:CN=x/y/").unwrap().user_of("CN=xx"), None);
    }

    #[test]
    fn a_malformed_rule_is_refused() {
        for text in ["RULE:a/b", "RULE:a/b/X", "DEFAULTS", "RULE:(?=a)/b/", "RULE:a)|(b/c/"] {
            assert!(PrincipalRules::parse(text).is_err(), "{text}");
        }
    }
}
