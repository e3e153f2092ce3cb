//! Turns a text or a serialized descriptor into a file, and links it with its imports.
//!
//! Confluent's registry accepts what `protoc` refuses: unknown options, missing imports that are not used, and well-known types without
//! an import. So the library gets a copy of each file without options, which imports all the others.

use std::collections::BTreeSet;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost::Message;
use prost_reflect::prost_types::field_descriptor_proto::Type;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto, UninterpretedOption,
};
use prost_reflect::{DescriptorPool, DynamicMessage, FileDescriptor};

use super::{built_in, options, printing};

/// The name that Confluent's registry gives the file.
pub(super) const OWN_NAME: &str = "default";
const NO_EDITIONS: &str = "Protobuf editions are not supported; use `syntax = \"proto3\";`";
const DESCRIPTOR_FILE: &str = "google/protobuf/descriptor.proto";

/// The options that a linked file keeps.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Options {
    All,
    /// Protobuf's own and Confluent's.
    Known,
    /// Those that affect the encoding or the validity.
    Essential,
}

pub(super) fn read(name: &str, text: &str, imports: &[FileDescriptorProto]) -> Result<FileDescriptorProto, String> {
    let printed;
    let text = match STANDARD
        .decode(text.trim())
        .ok()
        .filter(|it| it.first().is_some_and(|tag| tag & 7 == 2))
    {
        Some(bytes) => {
            printed = text_of_descriptor(&bytes, imports)?;
            &printed
        }
        None => text,
    };
    let mut file = protox_parse::parse(name, text).map_err(|error| {
        if error.span().and_then(|it| text.get(it)) == Some("edition") {
            return NO_EDITIONS.to_owned();
        }
        let line = error
            .span()
            .and_then(|it| text.get(..it.start))
            .map(|before| before.matches('\n').count() + 1);
        line.map_or_else(|| error.to_string(), |line| format!("line {line}: {error}"))
    })?;
    let mut problem = None;
    each_field(&mut file, &mut |field| {
        if field.r#type() == Type::Group {
            problem = Some(format!(
                "field `{}` is a group, which is not supported; use a nested message",
                field.name()
            ));
        }
    });
    each_option_list(&mut file, &mut |list| {
        problem = problem
            .take()
            .or_else(|| list.iter().find_map(|it| options::check(it).err()))
    });
    problem.map_or(Ok(file), Err)
}

/// Python's serializer registers a descriptor.
fn text_of_descriptor(bytes: &[u8], imports: &[FileDescriptorProto]) -> Result<String, String> {
    let unreadable = |error| format!("it is neither Protobuf text nor a file descriptor: {error}");
    let mut plain = FileDescriptorProto::decode(bytes).map_err(unreadable)?;

    // The library panics while it reports an unknown syntax.
    match plain.syntax() {
        "proto2" | "proto3" => {}
        "" => plain.syntax = None,
        "editions" => return Err(NO_EDITIONS.to_owned()),
        other => return Err(format!("the descriptor has the unknown syntax `{other:.40}`")),
    }

    plain.name = Some(OWN_NAME.to_owned());
    plain.source_code_info = None;
    plain.dependency.push(DESCRIPTOR_FILE.to_owned());
    // Custom options can only be read with the files that define them.
    let pool = link(&plain, imports, Options::Essential)?.parent_pool().clone();
    let described = pool.get_message_by_name("google.protobuf.FileDescriptorProto");
    let mut message =
        DynamicMessage::decode(described.ok_or("descriptor.proto was replaced")?, bytes).map_err(unreadable)?;
    options::spell_out(&mut message);
    let mut file: FileDescriptorProto = message.transcode_to().map_err(unreadable)?;
    file.source_code_info = None;
    file.syntax.take_if(|it| it != "proto3");
    each_field(&mut file, &mut |field| {
        let usual = printing::camel_case(field.name());
        field.json_name.take_if(|it| *it == usual);
    });
    Ok(printing::print(&file, None))
}

pub(super) fn link(
    own: &FileDescriptorProto,
    imports: &[FileDescriptorProto],
    kept: Options,
) -> Result<FileDescriptor, String> {
    let mut given = Vec::from_iter(imports.iter().chain([own]).cloned());
    let mut files = needed_built_ins(&mut given);
    let mut names = Vec::from_iter(files.iter().map(|it| it.name().to_owned()));
    for mut file in given {
        if names.iter().any(|it| it == file.name()) {
            continue;
        }
        each_option_list(&mut file, &mut |list| list.retain(|it| options::is_kept(it, kept)));
        (file.dependency, file.public_dependency, file.weak_dependency) = (names.clone(), Vec::new(), Vec::new());
        file.source_code_info = None;
        names.push(file.name().to_owned());
        files.push(file);
    }
    let mut pool = DescriptorPool::new();
    pool.add_file_descriptor_protos(files)
        .map_err(|error| error.to_string())?;
    pool.get_file_by_name(own.name())
        .ok_or_else(|| "the file is missing".to_owned())
}

/// Those that the files import or use, and do not bring themselves. Each comes after its own imports.
fn needed_built_ins(given: &mut [FileDescriptorProto]) -> Vec<FileDescriptorProto> {
    fn add(name: &str, given: &[FileDescriptorProto], files: &mut Vec<FileDescriptorProto>) {
        // The code that handles well-known types relies on their true definitions.
        let is_given = !name.starts_with("google/protobuf/") && given.iter().any(|it| it.name() == name);
        let file = built_in::all().iter().find(|it| it.name() == name && !is_given);
        if let Some(file) = file.filter(|file| !files.iter().any(|it| it.name() == file.name())) {
            file.dependency.iter().for_each(|it| add(it, given, files));
            files.push(file.clone());
        }
    }
    let (mut used, mut files) = (BTreeSet::new(), Vec::new());
    for file in &mut *given {
        used.extend(file.dependency.iter().cloned());
        each_field(file, &mut |it| {
            used.extend([it.type_name(), it.extendee()].map(|it| it.trim_start_matches('.').to_owned()))
        });
    }
    for file in built_in::all() {
        let defined = file
            .message_type
            .iter()
            .map(|it| it.name())
            .chain(file.enum_type.iter().map(|it| it.name()));
        let is_used = |name| used.contains(&format!("{}.{name}", file.package()));
        let is_defined = given.iter().any(|it| it.package == file.package);
        if used.contains(file.name()) || (!is_defined && defined.into_iter().any(is_used)) {
            add(file.name(), given, &mut files);
        }
    }
    files
}

/// Clients read tags from the options, so it has as many of them as can be resolved.
pub(super) fn serialize(
    written: &FileDescriptorProto,
    imports: &[FileDescriptorProto],
    linked: &FileDescriptor,
) -> String {
    let full = [Options::All, Options::Known]
        .into_iter()
        .find_map(|kept| link(written, imports, kept).ok());
    let file = full.as_ref().unwrap_or(linked);
    let described = DescriptorPool::global().get_message_by_name("google.protobuf.FileDescriptorProto");
    let decoded = DynamicMessage::decode(described.expect("the pool has it"), &file.encode_to_vec()[..]);
    let mut message = decoded.expect("the library has encoded it");
    // Linking has made it import every file. Clients should load only those that it names or needs.
    let mut needed = Vec::from_iter(
        written
            .dependency
            .iter()
            .filter(|it| file.parent_pool().get_file_by_name(it).is_some())
            .cloned(),
    );
    each_field(&mut file.file_descriptor_proto().clone(), &mut |field| {
        let used = file
            .parent_pool()
            .get_message_by_name(field.type_name())
            .map(|it| it.parent_file().name().to_owned());
        needed.extend(used.filter(|it| !needed.contains(it) && built_in::all().iter().any(|known| known.name() == it)));
    });
    let public = written
        .public_dependency
        .iter()
        .filter_map(|it| written.dependency.get(*it as usize));
    let public = public.filter_map(|name| needed.iter().position(|it| it == name));
    let public = public.map(|it| prost_reflect::Value::I32(it as i32)).collect();
    message.set_field_by_name("public_dependency", prost_reflect::Value::List(public));
    message.set_field_by_name(
        "dependency",
        prost_reflect::Value::List(needed.into_iter().map(prost_reflect::Value::String).collect()),
    );
    STANDARD.encode(message.encode_to_vec())
}

fn each_message(messages: &mut [DescriptorProto], visit: &mut dyn FnMut(&mut DescriptorProto)) {
    for message in messages {
        visit(message);
        each_message(&mut message.nested_type, visit);
    }
}

pub(super) fn each_field(file: &mut FileDescriptorProto, visit: &mut dyn FnMut(&mut FieldDescriptorProto)) {
    file.extension.iter_mut().for_each(&mut *visit);
    each_message(&mut file.message_type, &mut |it| {
        it.field.iter_mut().chain(&mut it.extension).for_each(&mut *visit)
    });
}

fn each_option_list(file: &mut FileDescriptorProto, visit: &mut dyn FnMut(&mut Vec<UninterpretedOption>)) {
    // Each kind of definition has its own type for its options.
    macro_rules! visit_all {
        ($definitions:expr) => {
            $definitions
                .filter_map(|it| it.options.as_mut())
                .for_each(|it| visit(&mut it.uninterpreted_option))
        };
    }
    let mut enums: Vec<&mut EnumDescriptorProto> = file.enum_type.iter_mut().collect();
    let mut messages: Vec<&mut DescriptorProto> = file.message_type.iter_mut().collect();
    while let Some(message) = messages.pop() {
        message
            .options
            .iter_mut()
            .for_each(|it| visit(&mut it.uninterpreted_option));
        visit_all!(message.field.iter_mut().chain(&mut message.extension));
        visit_all!(message.oneof_decl.iter_mut());
        visit_all!(message.extension_range.iter_mut());
        enums.extend(&mut message.enum_type);
        messages.extend(&mut message.nested_type);
    }
    visit_all!(enums.iter_mut().flat_map(|it| &mut it.value));
    visit_all!(enums.into_iter());
    visit_all!(file.service.iter_mut().flat_map(|it| &mut it.method));
    visit_all!(file.service.iter_mut());
    visit_all!(file.extension.iter_mut());
    visit_all!(std::iter::once(file));
}
