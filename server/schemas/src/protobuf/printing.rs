//! Prints a Protobuf file in the layout of Confluent's registry, because a schema's GUID is a hash of that text.

use std::collections::{BTreeMap, BTreeSet};

use prost_reflect::prost_types::field_descriptor_proto::{Label, Type};
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto, ServiceDescriptorProto,
    UninterpretedOption,
};

use super::descriptors::each_field;
use super::{is_made_for_map, options};

const FIELD_NUMBER_MAX: i32 = 536_870_911;
/// The numbers of these fields in descriptor.proto, which source locations use.
const FILE_MESSAGES: i32 = 4;
const FILE_ENUMS: i32 = 5;
const FILE_SYNTAX: i32 = 12;
const NESTED_MESSAGES: i32 = 3;
const NESTED_ENUMS: i32 = 4;
const EXTENSION_RANGES: i32 = 5;
const MESSAGE_RESERVED: [i32; 2] = [9, 10];
const ENUM_RESERVED: [i32; 2] = [4, 5];

/// The options of a definition. Each kind has its own type for them.
macro_rules! options_of {
    ($definition:expr) => {
        $definition
            .options
            .as_ref()
            .map_or(&[][..], |it| &it.uninterpreted_option[..])
    };
}

struct Printer<'a> {
    normalizes: bool,
    is_proto3: bool,
    /// Where the statements and their items begin in the text, as a line and a column.
    starts: BTreeMap<&'a [i32], BTreeSet<&'a [i32]>>,
}

/// A number, a range or a name in a `reserved` or `extensions` statement, after what it is sorted by.
type Item = (i32, String);

/// With `resolved`, which is the same file after linking, the text is normalized.
pub(super) fn print(written: &FileDescriptorProto, resolved: Option<&FileDescriptorProto>) -> String {
    let mut starts = BTreeMap::<_, BTreeSet<_>>::new();
    for location in written.source_code_info.iter().flat_map(|it| &it.location) {
        starts
            .entry(&location.path[..])
            .or_default()
            .extend(location.span.get(..2));
    }
    let printer = Printer {
        normalizes: resolved.is_some(),
        is_proto3: written.syntax() == "proto3",
        starts,
    };
    match resolved {
        Some(resolved) => printer.file(&with_full_names(written.clone(), resolved.clone())),
        None => printer.file(written),
    }
}

fn with_full_names(mut file: FileDescriptorProto, mut resolved: FileDescriptorProto) -> FileDescriptorProto {
    let mut names = Vec::new();
    each_field(&mut resolved, &mut |it| {
        names.push((it.type_name.take(), it.extendee.take()))
    });
    let mut names = names.into_iter();
    each_field(&mut file, &mut |it| {
        (it.type_name, it.extendee) = names.next().unwrap_or_default()
    });
    let methods = file.service.iter_mut().flat_map(|it| &mut it.method);
    for (method, resolved) in methods.zip(resolved.service.into_iter().flat_map(|it| it.method)) {
        (method.input_type, method.output_type) = (resolved.input_type, resolved.output_type);
    }
    file
}

impl Printer<'_> {
    fn file(&self, file: &FileDescriptorProto) -> String {
        let mut text = String::new();
        if self.is_proto3 || (!self.normalizes && self.starts.contains_key(&[FILE_SYNTAX][..])) {
            text += &format!("syntax = \"proto{}\";\n", if self.is_proto3 { 3 } else { 2 });
        }
        text.extend(file.package.as_ref().map(|it| format!("package {it};\n")));
        let mut imports = Vec::from_iter(
            (0..)
                .zip(&file.dependency)
                .map(|(at, name)| (file.public_dependency.contains(&at), name)),
        );
        imports.sort_by_key(|(is_public, name)| (*is_public, self.normalizes.then_some(*name)));
        let import = |(is_public, name): (bool, &String)| {
            format!(
                "import {}{};\n",
                if is_public { "public " } else { "" },
                options::quoted(name.as_bytes())
            )
        };
        let sections = [
            imports.into_iter().map(import).collect(),
            self.statements(options_of!(file)),
            self.types(&file.message_type, &file.enum_type, &[], [FILE_MESSAGES, FILE_ENUMS]),
            self.extensions(&file.extension),
            file.service.iter().map(|it| self.service(it)).collect(),
        ];
        text.extend(sections.iter().filter(|it| !it.is_empty()).map(|it| format!("\n{it}")));
        text
    }

    /// The order of messages stays, because records name a message by its index.
    fn types(
        &self,
        messages: &[DescriptorProto],
        enums: &[EnumDescriptorProto],
        path: &[i32],
        tags: [i32; 2],
    ) -> String {
        let messages = (0..)
            .zip(messages)
            .filter(|(_, it)| path.is_empty() || !self.is_map(it));
        let messages = messages.map(|(at, it)| self.message(it, &[path, &[tags[0], at]].concat()));
        messages
            .chain(
                (0..)
                    .zip(enums)
                    .map(|(at, it)| self.enumeration(it, &[path, &[tags[1], at]].concat())),
            )
            .collect()
    }

    fn message(&self, message: &DescriptorProto, path: &[i32]) -> String {
        let members = |oneof| {
            let is_member = |it: &&FieldDescriptorProto| it.oneof_index.filter(|_| !it.proto3_optional()) == oneof;
            self.sorted(message.field.iter().filter(is_member), |it| it.number)
        };
        let fields = |fields: &[&FieldDescriptorProto]| {
            fields
                .iter()
                .map(|it| self.field(it, &message.nested_type))
                .collect::<String>()
        };
        let oneofs = (0..)
            .zip(&message.oneof_decl)
            .map(|(at, it)| (it, members(Some(at))))
            .filter(|it| !it.1.is_empty());
        let oneofs = self.sorted(oneofs, |it| it.1[0].number).into_iter();
        let oneofs = oneofs.map(|(it, members)| {
            block(
                "oneof",
                it.name(),
                &[self.statements(options_of!(it)), fields(&members)],
            )
        });
        let reserved = message
            .reserved_range
            .iter()
            .map(|it| range(it.start(), it.end().saturating_sub(1)));
        let extensible = message
            .extension_range
            .iter()
            .map(|it| range(it.start(), it.end().saturating_sub(1)));
        let sections = [
            self.reserved(path, MESSAGE_RESERVED, reserved.collect(), &message.reserved_name),
            self.statements(options_of!(message)),
            fields(&members(None)),
            oneofs.collect(),
            self.lists("extensions", path, [(EXTENSION_RANGES, extensible.collect())]),
            self.extensions(&message.extension),
            self.types(
                &message.nested_type,
                &message.enum_type,
                path,
                [NESTED_MESSAGES, NESTED_ENUMS],
            ),
        ];
        block("message", message.name(), &sections)
    }

    fn enumeration(&self, of: &EnumDescriptorProto, path: &[i32]) -> String {
        let reserved = of.reserved_range.iter().map(|it| range(it.start(), it.end()));
        let mut body = self.reserved(path, ENUM_RESERVED, reserved.collect(), &of.reserved_name)
            + &self.statements(options_of!(of));
        // In proto3, zero must come first, so the text could not be parsed again.
        for value in self.sorted(of.value.iter(), |it| {
            (self.is_proto3 && it.number() != 0, it.number(), it.name())
        }) {
            body += &format!(
                "{} = {}{};\n",
                value.name(),
                value.number(),
                self.brackets(options_of!(value), Vec::new())
            );
        }
        block("enum", of.name(), &[body])
    }

    fn field(&self, field: &FieldDescriptorProto, siblings: &[DescriptorProto]) -> String {
        let own_type = field
            .type_name()
            .rsplit('.')
            .next()
            .filter(|_| field.label() == Label::Repeated);
        let entry = siblings
            .iter()
            .find(|it| Some(it.name()) == own_type && self.is_map(it));
        let kind = match (entry.map(|it| &it.field[..]), field.label()) {
            (Some([key, value]), _) => format!("map<{}, {}>", type_of(key), type_of(value)),
            (_, Label::Repeated) => format!("repeated {}", type_of(field)),
            (_, Label::Required) => format!("required {}", type_of(field)),
            _ if field.proto3_optional() || (!self.is_proto3 && field.oneof_index.is_none()) => {
                format!("optional {}", type_of(field))
            }
            _ => type_of(field),
        };
        let default = field.default_value.as_ref().map(|it| match field.r#type() {
            Type::String => format!("default = {}", options::quoted(it.as_bytes())),
            Type::Bytes => format!("default = \"{it}\""),
            _ => format!("default = {it}"),
        });
        let json_name = field
            .json_name
            .as_ref()
            .map(|it| format!("json_name = {}", options::quoted(it.as_bytes())));
        let options = self.brackets(options_of!(field), default.into_iter().chain(json_name).collect());
        format!("{kind} {} = {}{options};\n", field.name(), field.number())
    }

    /// Normalizing also turns an entry that the text spells out into `map<…>`.
    fn is_map(&self, message: &DescriptorProto) -> bool {
        let says_so = |it: &UninterpretedOption| options::print(it, false) == "map_entry = true";
        is_made_for_map(message)
            || (self.normalizes && message.field.len() == 2 && options_of!(message).iter().any(says_so))
    }

    fn extensions(&self, fields: &[FieldDescriptorProto]) -> String {
        let blocks = fields.chunk_by(|a, b| a.extendee == b.extendee).map(|fields| {
            let lines = self
                .sorted(fields.iter(), |it| it.number)
                .into_iter()
                .map(|it| self.field(it, &[]));
            block("extend", fields[0].extendee(), &[lines.collect()])
        });
        blocks.collect()
    }

    fn service(&self, service: &ServiceDescriptorProto) -> String {
        let stream = |is_stream| if is_stream { "stream " } else { "" };
        let methods = service.method.iter().map(|it| {
            let (input, output) = (stream(it.client_streaming()), stream(it.server_streaming()));
            let options = Some(self.statements(options_of!(it))).filter(|it| !it.is_empty());
            let body = options
                .map(|it| format!(" {{\n{}}}", indented(&it)))
                .unwrap_or_default();
            format!(
                "rpc {} ({input}{}) returns ({output}{}){body};\n",
                it.name(),
                it.input_type(),
                it.output_type()
            )
        });
        block(
            "service",
            service.name(),
            &[self.statements(options_of!(service)), methods.collect()],
        )
    }

    fn reserved(&self, path: &[i32], [of_ranges, of_names]: [i32; 2], ranges: Vec<Item>, names: &[String]) -> String {
        let names = names.iter().map(|it| (i32::MAX, options::quoted(it.as_bytes())));
        self.lists("reserved", path, [(of_ranges, ranges), (of_names, names.collect())])
    }

    /// Items share a statement if they do in the text. Normalizing gives each its own.
    fn lists<const N: usize>(&self, keyword: &str, path: &[i32], lists: [(i32, Vec<Item>); N]) -> String {
        let mut all = Vec::new();
        for (tag, items) in lists {
            let statements = self
                .starts
                .get(&[path, &[tag]].concat()[..])
                .filter(|_| !self.normalizes);
            for (at, item) in (0..).zip(items) {
                let start = self
                    .starts
                    .get(&[path, &[tag, at]].concat()[..])
                    .and_then(BTreeSet::first);
                all.push((
                    statements
                        .zip(start)
                        .and_then(|(all, start)| all.range(..=*start).next_back()),
                    item,
                ));
            }
        }
        all.sort_by_key(|(statement, item)| (*statement, self.normalizes.then(|| item.clone())));
        let statements = all.chunk_by(|a, b| a.0.is_some() && a.0 == b.0);
        statements
            .map(|it| {
                format!(
                    "{keyword} {};\n",
                    Vec::from_iter(it.iter().map(|it| it.1.1.as_str())).join(", ")
                )
            })
            .collect()
    }

    fn statements(&self, options: &[UninterpretedOption]) -> String {
        self.options(options, Vec::new())
            .iter()
            .map(|it| format!("option {it};\n"))
            .collect()
    }

    fn brackets(&self, options: &[UninterpretedOption], more: Vec<String>) -> String {
        match &self.options(options, more)[..] {
            [] => String::new(),
            [one] => format!(" [{one}]"),
            all => format!(" [\n{}]", indented(&all.join(",\n"))),
        }
    }

    fn options(&self, options: &[UninterpretedOption], more: Vec<String>) -> Vec<String> {
        let all = options.iter().map(|it| options::print(it, self.normalizes)).chain(more);
        self.sorted(all, |it| {
            it.trim_start_matches('(').split([' ', ')']).next().map(str::to_owned)
        })
    }

    fn sorted<T, K: Ord>(&self, items: impl Iterator<Item = T>, key: impl Fn(&T) -> K) -> Vec<T> {
        let mut items = Vec::from_iter(items);
        if self.normalizes {
            items.sort_by_cached_key(key);
        }
        items
    }
}

fn block(keyword: &str, name: &str, sections: &[String]) -> String {
    let body = sections
        .iter()
        .filter(|it| !it.is_empty())
        .map(|it| format!("\n{}", indented(it)));
    format!("{keyword} {name} {{{}}}\n", body.collect::<String>())
}

pub(super) fn indented(text: &str) -> String {
    text.split_terminator('\n').map(|line| format!("  {line}\n")).collect()
}

fn range(first: i32, last: i32) -> Item {
    let text = match last {
        _ if last == first => first.to_string(),
        FIELD_NUMBER_MAX.. => format!("{first} to max"),
        _ => format!("{first} to {last}"),
    };
    (first, text)
}

fn type_of(field: &FieldDescriptorProto) -> String {
    let scalar = || field.r#type().as_str_name().trim_start_matches("TYPE_").to_lowercase();
    field.type_name.clone().unwrap_or_else(scalar)
}

/// The name that a field has in JSON by default.
pub(super) fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |all, word| {
        let (initial, rest) = word.split_at(word.ceil_char_boundary(1));
        all + &initial.to_uppercase() + rest
    })
}
