//! Calls single WASI functions from a component.

use wasmtime::{Config, Engine, Store};

use super::*;

/// `declarations` export the function `name`, whose core `parameters` end with the address of its result. Returns the first eight
/// bytes of that.
fn call(interface: &str, declarations: &str, name: &str, parameters: &str, arguments: &str) -> Result<[u8; 8]> {
    let text = format!(
        r#"(component
          (import "wasi:{interface}@0.2.6" (instance $wasi (export "object" (type $object (sub resource))) {declarations}))
          (alias export $wasi "object" (type $object))
          (import "wasi:cli/stdout@0.2.6" (instance $stdout
            (alias outer 1 $object (type $known))
            (export "output-stream" (type $stream (eq $known)))
            (export "get-stdout" (func (result (own $stream))))))
          (core func $stdout (canon lower (func $stdout "get-stdout")))
          (core module $heap
            (memory (export "memory") 1)
            (data (i32.const 0) "\ff\ff\ff\ff\ff\ff\ff\ff")
            (func (export "realloc") (param i32 i32 i32 i32) (result i32) (i32.const 64)))
          (core instance $heap (instantiate $heap))
          (core func $lowered (canon lower (func $wasi "{name}") (memory (core memory $heap "memory")) (realloc (core func $heap "realloc"))))
          (core module $guest
            (import "heap" "memory" (memory 1))
            (import "wasi" "call" (func $call (param {parameters})))
            (import "wasi" "stdout" (func $stdout (result i32)))
            (func (export "run") (result i64) (call $call {arguments} (i32.const 0)) (i64.load (i32.const 0))))
          (core instance $guest
            (instantiate $guest (with "heap" (instance $heap))
              (with "wasi" (instance (export "call" (func $lowered)) (export "stdout" (func $stdout))))))
          (func (export "run") (result u64) (canon lift (core func $guest "run"))))"#
    );
    let engine = Engine::new(Config::new().concurrency_support(false))?;
    let component = Component::from_binary(&engine, &wat::parse_str(text).unwrap()).unwrap();
    let mut store = Store::new(&engine, HostState::undeployed(0, Duration::ZERO));

    let instance = crate::host::linker(&component)?.instantiate(&mut store, &component)?;
    let (result,) = instance
        .get_typed_func::<(), (u64,)>(&mut store, "run")?
        .call(&mut store, ())?;
    Ok(result.to_le_bytes())
}

#[test]
fn the_environment_and_the_directories_are_empty() {
    for (interface, name, first) in [
        ("cli/environment", "get-environment", "string"),
        ("filesystem/preopens", "get-directories", "(own $object)"),
    ] {
        let declarations = format!(r#"(export "{name}" (func (result (list (tuple {first} string)))))"#);
        let list = call(interface, &declarations, name, "i32", "").unwrap();
        assert_eq!(list[4..], [0; 4], "{name}");
    }
}

#[test]
fn a_socket_is_denied_without_a_trap() {
    let declarations = r#"
        (type $codes (enum "unknown" "not-supported" "access-denied"))
        (export "error-code" (type $code (eq $codes)))
        (export "create-tcp-socket" (func (param "family" u8) (result (result (own $object) (error $code)))))"#;
    let result = call(
        "sockets/tcp-create-socket",
        declarations,
        "create-tcp-socket",
        "i32 i32",
        "(i32.const 0)",
    )
    .unwrap();
    assert_eq!([result[0], result[4]], [1, 2]);
}

#[test]
fn a_method_gives_its_borrowed_stream_back() {
    let declarations = r#"(export "check-write" (func (param "self" (borrow $object)) (result (result u64))))"#;
    let result = call("io/streams", declarations, "check-write", "i32 i32", "(call $stdout)").unwrap();
    assert_eq!(result[0], 0);
}

#[test]
fn random_bytes_have_a_limit() {
    let declarations = r#"(export "get-random-bytes" (func (param "len" u64) (result (list u8))))"#;
    let ask = |length| call("random/random", declarations, "get-random-bytes", "i64 i32", length);

    assert_eq!(ask("(i64.const 9)").unwrap()[4], 9);
    let error = ask("(i64.const -1)").unwrap_err();
    assert!(error.root_cause().to_string().contains("the limit is"), "{error:?}");
}

#[test]
fn waiting_is_refused_unless_something_is_ready() {
    assert_eq!(poll(&[alarm(1), alarm(0)]).unwrap(), [1]);
    assert_eq!(poll(&[alarm(1)]).unwrap_err().to_string(), NO_SLEEP);
}
