//! A module can be an interpreter together with the program that it runs.
//!
//! The program is the component's last section, a custom one. The bytes before it are a component of their own, so all programs of
//! an interpreter share its native code. The digest covers both, so no upgrade of a node changes what a module does.

const SECTION_NAME: &[u8] = b"millstream-program";
const CUSTOM_SECTION: u8 = 0;
/// The magic number and the version.
const PREAMBLE_BYTES: usize = 8;
/// The length of a `u32` in LEB128.
const LENGTH_BYTES_MAX: usize = 5;

#[derive(PartialEq, Eq, Debug)]
pub(crate) struct Parts<'a> {
    pub(crate) component: &'a [u8],
    pub(crate) program: Option<&'a [u8]>,
}

impl<'a> Parts<'a> {
    /// A damaged module counts as one without a program. The compiler then names the damage.
    pub(crate) fn of(module: &'a [u8]) -> Self {
        Parts::find(module).unwrap_or(Parts {
            component: module,
            program: None,
        })
    }

    fn find(module: &'a [u8]) -> Option<Self> {
        let mut rest = module.get(PREAMBLE_BYTES..)?;
        loop {
            let start = module.len() - rest.len();
            let kind = *rest.split_off_first()?;
            let mut contents = take_sized(&mut rest)?;

            if rest.is_empty() && kind == CUSTOM_SECTION && take_sized(&mut contents)? == SECTION_NAME {
                return Some(Parts {
                    component: &module[..start],
                    program: Some(contents),
                });
            }
        }
    }
}

/// The program of a module that is an interpreter.
#[must_use]
pub fn program_of(module: &[u8]) -> Option<&[u8]> {
    Parts::of(module).program
}

/// Makes one module of an interpreter and its program.
pub(crate) fn with_program(interpreter: &[u8], program: &[u8]) -> Vec<u8> {
    let mut contents = Vec::new();
    put_sized(SECTION_NAME, &mut contents);
    contents.extend_from_slice(program);

    let mut section = vec![CUSTOM_SECTION];
    put_sized(&contents, &mut section);
    [interpreter, section.as_slice()].concat()
}

/// Takes a length in LEB128, and then that many bytes.
fn take_sized<'a>(input: &mut &'a [u8]) -> Option<&'a [u8]> {
    let mut length = 0_u64;
    for index in 0..LENGTH_BYTES_MAX {
        let byte = *input.split_off_first()?;
        length |= u64::from(byte & 0x7f) << (7 * index);
        if byte < 0x80 {
            return input.split_off(..usize::try_from(length).ok()?);
        }
    }
    None
}

fn put_sized(bytes: &[u8], out: &mut Vec<u8>) {
    let mut length = bytes.len();
    while length >= 0x80 {
        out.push(length.to_le_bytes()[0] | 0x80);
        length >>= 7;
    }
    out.push(length.to_le_bytes()[0]);
    out.extend_from_slice(bytes);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_program_is_an_ordinary_custom_section_and_comes_back() {
        let interpreter = wat::parse_str("(component (core module))").unwrap();
        for length in [0, 108, 109, 20_000] {
            let program = "x".repeat(length);
            let module = with_program(&interpreter, program.as_bytes());
            let text = format!(r#"(component (core module) (@custom "millstream-program" "{program}"))"#);
            assert_eq!(module, wat::parse_str(text).unwrap());

            let parts = Parts::of(&module);
            assert_eq!(parts.component, interpreter);
            assert_eq!(parts.program, Some(program.as_bytes()));
        }
    }

    #[test]
    fn a_module_that_is_cut_short_has_no_program() {
        let module = with_program(&wat::parse_str("(component (core module))").unwrap(), &[0xff; 200]);
        for length in 0..module.len() {
            let component = &module[..length];
            assert_eq!(
                Parts::of(component),
                Parts {
                    component,
                    program: None
                }
            );
        }
    }
}
