//! Calls the library's parser, and recovers what its tree has lost: positions, the digits of numbers, and the kinds of loops.

use cel::IdedExpr;
use cel::common::ast::operators::{ADD, CONDITIONAL};
use cel::common::ast::{ComprehensionExpr, Expr, LiteralValue};
use cel::parser::PrattParser;
use cel::parser::pratt_parser::{Lexer, TokenKind};

use super::DEPTH_MAX;
use crate::error::CompileError;
use crate::node::Loop;
use crate::number::Number;

pub(super) fn parse(source: &str) -> Result<IdedExpr, CompileError> {
    let parser = PrattParser::new().enable_optional_syntax(true);
    parser.max_recursion_depth(DEPTH_MAX).parse(source).map_err(|failure| {
        let first = failure.errors.first();
        let (line, column) = first.map_or((0, 0), |it| it.pos);
        let lines = source.split_inclusive('\n').take(line.max(1).unsigned_abs() - 1);
        let at = source.floor_char_boundary(lines.map(str::len).sum::<usize>() + column.max(1).unsigned_abs() - 1);
        if let Some(path) = path_with_spaces(&source[..at], &source[at..]) {
            let message = format!("if the name of the field has spaces, write {path}");
            return CompileError { at, message };
        }

        let message = match source[at..].split(' ').next().unwrap_or_default() {
            "and" | "AND" => "write `&&` for `and`",
            "or" | "OR" => "write `||` for `or`",
            word if word.starts_with('=') && !word.starts_with("==") => "write `==` to compare",
            "" if at == source.len() => "the expression is incomplete",
            _ => first.map_or("the expression is not valid CEL", |it| {
                it.msg.trim_start_matches("Syntax error: ")
            }),
        };
        let message = match message.contains("unescape") {
            true => {
                r#"a backslash begins an unknown escape; write a pattern as a raw string, such as r"\d+""#.to_owned()
            }
            false => message.replace("<EOF>", "the end"),
        };
        CompileError { at, message }
    })
}

/// Makes `value["Store ID"]` of the texts `value.Store ` and `ID > 5`, between which the parser has stopped.
fn path_with_spaces(before: &str, after: &str) -> Option<String> {
    const OPERATOR_WORDS: [&str; 7] = ["and", "or", "not", "in", "is", "like", "between"];
    let is_in_name = |letter: char| letter.is_alphanumeric() || letter == '_';

    let before = before.strip_suffix(' ')?;
    let path_start = before.trim_end_matches(|letter| is_in_name(letter) || matches!(letter, '.' | '?'));
    let (parent, first_word) = before[path_start.len()..].rsplit_once('.')?;
    if !parent.starts_with(char::is_alphabetic) {
        return None;
    }

    let words = after
        .split(|letter| !is_in_name(letter) && letter != ' ')
        .next()?
        .split(' ');
    let is_name = |word: &&str| !word.is_empty() && !OPERATOR_WORDS.contains(&word.to_ascii_lowercase().as_str());
    let other_words: Vec<&str> = words.take_while(is_name).collect();
    if other_words.is_empty() {
        return None;
    }

    let mark = if first_word.starts_with('?') { "?" } else { "" };
    let first_word = first_word.trim_start_matches('?');
    Some(format!("{parent}[{mark}\"{first_word} {}\"]", other_words.join(" ")))
}

/// The byte offset of the first comment.
pub(super) fn first_comment(source: &str) -> Option<usize> {
    let mut lexer = Lexer::new(source);
    // Each token has at least one byte.
    let mut tokens = std::iter::repeat_with(|| lexer.lex()).take(source.len());
    tokens.find(|it| it.kind == TokenKind::TokComment).map(|it| it.start)
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Variable,
    Function,
    Double,
}

struct Word<'a> {
    role: Role,
    text: &'a str,
    at: usize,
}

/// The names and doubles of a valid source that the compiler has not reached. It goes through them from left to right.
pub(super) struct Words<'a>(Vec<Word<'a>>);

impl<'a> Words<'a> {
    pub(super) fn of(source: &'a str) -> Self {
        let mut lexer = Lexer::new(source);
        let tokens = std::iter::repeat_with(|| lexer.lex()).take_while(|it| it.kind != TokenKind::TokEnd);
        let tokens = tokens.filter(|it| !matches!(it.kind, TokenKind::TokWhitespace | TokenKind::TokComment));
        let tokens: Vec<_> = tokens.collect();
        let kinds: Vec<_> = tokens.iter().map(|it| it.kind).collect();
        let mut words = Vec::new();
        for (index, token) in tokens.iter().enumerate() {
            let role = match (&kinds[..index], &kinds[index..]) {
                (_, [TokenKind::TokFloat, ..]) => Role::Double,
                (_, [TokenKind::TokIdent, TokenKind::TokLeftParen, ..]) => Role::Function,
                ([.., TokenKind::TokDot] | [.., TokenKind::TokDot, TokenKind::TokQuestion], _) => continue,
                (_, [TokenKind::TokIdent, ..]) => Role::Variable,
                _ => continue,
            };
            let (text, at) = (source.get(token.start..token.end).unwrap_or_default(), token.start);
            words.push(Word { role, text, at });
        }
        Words(words)
    }

    /// The byte offset of the next use of a name.
    pub(super) fn take(&mut self, role: Role, name: &str) -> Option<usize> {
        let found = self.0.iter().position(|it| it.role == role && it.text == name)?;
        Some(self.0.remove(found).at)
    }

    /// The next double, which the parser has rounded to this float.
    pub(super) fn take_double(&mut self, float: f64) -> Option<Number> {
        let found = self.0.iter().position(|it| it.role == Role::Double)?;
        let number = Number::parse(self.0.remove(found).text.as_bytes())?;
        if float < 0.0 {
            number.negated().ok()
        } else {
            Some(number)
        }
    }
}

/// The macro from which the parser has made a loop, and the user's expressions in it.
pub(super) fn loop_of(expanded: &ComprehensionExpr) -> Option<(Loop, Vec<&IdedExpr>)> {
    let Expr::Call(step) = &expanded.loop_step.expr else {
        return None;
    };
    Some(match (&expanded.accu_init.expr, &step.args[..]) {
        (Expr::Literal(LiteralValue::Boolean(start)), [_, condition]) => {
            (if *start.inner() { Loop::All } else { Loop::Exists }, vec![condition])
        }
        (Expr::Literal(LiteralValue::Int(_)), [condition, _, _]) => (Loop::ExistsOne, vec![condition]),
        (_, [condition, append, _]) if step.func_name == CONDITIONAL => {
            (Loop::Collect, vec![condition, appended(append)?])
        }
        _ => (Loop::Collect, vec![appended(&expanded.loop_step)?]),
    })
}

/// The item in `result + [item]`.
fn appended(step: &IdedExpr) -> Option<&IdedExpr> {
    match &step.expr {
        Expr::Call(call) if call.func_name == ADD => match &call.args.last()?.expr {
            Expr::List(list) => list.elements.first(),
            _ => None,
        },
        _ => None,
    }
}

/// Gives `\w`, `\d`, `\s` and `\b` the meaning that they have in CEL's regular expressions, which is limited to ASCII.
pub(super) fn ascii_classes(pattern: &str) -> String {
    let (mut rewritten, mut letters) = (String::new(), pattern.chars());
    while let Some(letter) = letters.next() {
        let escaped = if letter == '\\' { letters.next() } else { None };
        match escaped {
            Some('w') => rewritten += "[[:word:]]",
            Some('W') => rewritten += "[[:^word:]]",
            Some('d') => rewritten += "[0-9]",
            Some('D') => rewritten += "[^0-9]",
            Some('s') => rewritten += r"[\t\n\f\r\x20]",
            Some('S') => rewritten += r"[^\t\n\f\r\x20]",
            Some('b') => rewritten += r"(?-u:\b)",
            Some('B') => rewritten += r"(?-u:\B)",
            _ => rewritten.extend([letter].into_iter().chain(escaped)),
        }
    }
    rewritten
}
