;; Implements the WASI 0.1 imports of a Go module with the host functions of adapter.wit. `millstream wasm build` embeds
;; adapter.wasm, the binary form of this file.
;;
;; The standard adapter does not work: it reads the host's clock when the garbage collector starts inside cabi_realloc,
;; and the component model forbids calls to the host from there.
(module
  (import "env" "memory" (memory 0))
  (import "wasi:cli/stderr@0.2.0" "get-stderr" (func $get_stderr (result i32)))
  (import "wasi:cli/stdout@0.2.0" "get-stdout" (func $get_stdout (result i32)))
  (import "wasi:clocks/monotonic-clock@0.2.0" "now" (func $monotonic_now (result i64)))
  (import "wasi:clocks/monotonic-clock@0.2.0" "subscribe-duration" (func $subscribe_duration (param i64) (result i32)))
  (import "wasi:clocks/wall-clock@0.2.0" "now" (func $wall_now (param i32)))
  (import "wasi:io/poll@0.2.0" "[method]pollable.block" (func $block (param i32)))
  (import "wasi:io/streams@0.2.0" "[method]output-stream.blocking-write-and-flush" (func $write (param i32 i32 i32 i32)))
  (import "wasi:io/streams@0.2.0" "[resource-drop]output-stream" (func $drop_stream (param i32)))
  (import "wasi:random/random@0.2.0" "get-random-u64" (func $random (result i64)))

  ;; Receives the host's results. Go leaves the first 4 KiB of its memory unused.
  (global $scratch i32 (i32.const 1024))
  (global $write_bytes_max i32 (i32.const 4096))
  (global $crash_pause_nanos i64 (i64.const 1000000))

  ;; The SDK says when the host can be called. Neither flag is set before the SDK has started, or with the SDK of
  ;; release 0.3.0. Printing is safe even then, because the garbage collector does not print.
  (global $is_allowed (mut i32) (i32.const 0))
  (global $is_forbidden (mut i32) (i32.const 0))
  (func (export "allow_host_calls") (param $allow i32) (result i32)
    (global.get $is_allowed)
    (global.set $is_allowed (local.get $allow))
    (global.set $is_forbidden (i32.eqz (local.get $allow))))

  ;; The last readings, in nanoseconds.
  (global $wall (mut i64) (i64.const 0))
  (global $monotonic (mut i64) (i64.const 0))

  (func (export "clock_time_get") (param $is_monotonic i32) (param $precision i64) (param $result i32) (result i32)
    ;; The runtime's first reading is in _initialize, which can call the host.
    (if (i64.eqz (global.get $monotonic))
      (then (call $read_wall) (call $read_monotonic)))

    (if (global.get $is_allowed)
      (then (if (local.get $is_monotonic) (then (call $read_monotonic)) (else (call $read_wall))))
      ;; Without the host, each reading takes a microsecond, so that the runtime's waits end.
      (else
        (global.set $wall (i64.add (global.get $wall) (i64.const 1000)))
        (global.set $monotonic (i64.add (global.get $monotonic) (i64.const 1000)))))

    (i64.store (local.get $result) (select (global.get $monotonic) (global.get $wall) (local.get $is_monotonic)))
    (i32.const 0))

  (func $read_wall
    (call $wall_now (global.get $scratch))
    (global.set $wall
      (i64.add
        (i64.mul (i64.load (global.get $scratch)) (i64.const 1000000000))
        (i64.load32_u offset=8 (global.get $scratch)))))

  ;; Always advances, because readings without the host may be ahead of its coarse clock.
  (func $read_monotonic (local $now i64)
    (local.set $now (call $monotonic_now))
    (global.set $monotonic (i64.add (global.get $monotonic) (i64.const 1)))
    (if (i64.gt_u (local.get $now) (global.get $monotonic))
      (then (global.set $monotonic (local.get $now)))))

  ;; Go waits here if no goroutine can run before its next timer. The host refuses, with advice.
  ;;
  ;; The runtime also pauses here before it prints a panic, which must not hide the message. A timer that is exactly as
  ;; far away is refused at the scheduler's next attempt.
  (func (export "poll_oneoff") (param $subscription i32) (param i32 i32) (param $events i32) (result i32)
    (local $nanos i64)
    (local.set $nanos (i64.load offset=24 (local.get $subscription)))
    (block $skip
      (br_if $skip (i32.eqz (global.get $is_allowed)))
      (br_if $skip (i64.eqz (local.get $nanos)))
      (br_if $skip (i64.eq (local.get $nanos) (global.get $crash_pause_nanos)))
      (call $block (call $subscribe_duration (local.get $nanos))))

    (i32.store (local.get $events) (i32.const 0))
    (i32.const 0))
  (func (export "sched_yield") (result i32) (i32.const 0))
  (func (export "proc_exit") (param i32) (unreachable))

  ;; Asks for numbers, because a list of bytes needs Go's allocator, which starts only after the first call.
  (func (export "random_get") (param $at i32) (param $length i32) (result i32)
    (local $index i32)
    (local $bits i64)
    (loop $bytes
      (if (i32.lt_u (local.get $index) (local.get $length))
        (then
          (if (i32.eqz (i32.rem_u (local.get $index) (i32.const 8)))
            (then (local.set $bits (call $random))))
          (i64.store8 (i32.add (local.get $at) (local.get $index)) (local.get $bits))
          (local.set $bits (i64.shr_u (local.get $bits) (i64.const 8)))
          (local.set $index (i32.add (local.get $index) (i32.const 1)))
          (br $bytes))))
    (i32.const 0))

  ;; Go passes one buffer, and continues after a partial write.
  (func (export "fd_write") (param $file i32) (param $buffer i32) (param i32) (param $written i32) (result i32)
    (local $length i32)
    (local $stream i32)
    (if (i32.and (i32.ne (local.get $file) (i32.const 1)) (i32.ne (local.get $file) (i32.const 2)))
      (then (return (i32.const 8))))

    (local.set $length (i32.load offset=4 (local.get $buffer)))
    (if (i32.gt_u (local.get $length) (global.get $write_bytes_max))
      (then (local.set $length (global.get $write_bytes_max))))
    (i32.store (local.get $written) (local.get $length))

    ;; The garbage collector can resume a goroutine inside cabi_realloc. To lose its line is better than a trap.
    (if (global.get $is_forbidden)
      (then (return (i32.const 0))))

    (local.set $stream
      (if (result i32) (i32.eq (local.get $file) (i32.const 1)) (then (call $get_stdout)) (else (call $get_stderr))))
    (call $write (local.get $stream) (i32.load (local.get $buffer)) (local.get $length) (global.get $scratch))
    (call $drop_stream (local.get $stream))
    (i32.const 0))

  ;; There are no arguments and no environment variables.
  (func (export "args_sizes_get") (export "environ_sizes_get") (param $count i32) (param $bytes i32) (result i32)
    (i32.store (local.get $count) (i32.const 0))
    (i32.store (local.get $bytes) (i32.const 0))
    (i32.const 0))
  (func (export "args_get") (export "environ_get") (param i32 i32) (result i32) (i32.const 0))

  ;; There are no files or sockets. These functions return EBADF.
  (func (export "fd_close") (param i32) (result i32) (i32.const 8))
  (func (export "fd_sync") (param i32) (result i32) (i32.const 8))
  (func (export "fd_fdstat_get") (param i32 i32) (result i32) (i32.const 8))
  (func (export "fd_fdstat_set_flags") (param i32 i32) (result i32) (i32.const 8))
  (func (export "fd_filestat_get") (param i32 i32) (result i32) (i32.const 8))
  (func (export "fd_prestat_get") (param i32 i32) (result i32) (i32.const 8))
  (func (export "sock_shutdown") (param i32 i32) (result i32) (i32.const 8))
  (func (export "fd_filestat_set_size") (param i32 i64) (result i32) (i32.const 8))
  (func (export "fd_prestat_dir_name") (param i32 i32 i32) (result i32) (i32.const 8))
  (func (export "sock_accept") (param i32 i32 i32) (result i32) (i32.const 8))
  (func (export "fd_fdstat_set_rights") (param i32 i64 i64) (result i32) (i32.const 8))
  (func (export "fd_read") (param i32 i32 i32 i32) (result i32) (i32.const 8))
  (func (export "fd_seek") (param i32 i64 i32 i32) (result i32) (i32.const 8))
  (func (export "fd_pread") (param i32 i32 i32 i64 i32) (result i32) (i32.const 8))
  (func (export "fd_pwrite") (param i32 i32 i32 i64 i32) (result i32) (i32.const 8))
  (func (export "fd_readdir") (param i32 i32 i32 i64 i32) (result i32) (i32.const 8))

  ;; These functions return ENOENT.
  (func (export "path_create_directory") (param i32 i32 i32) (result i32) (i32.const 44))
  (func (export "path_remove_directory") (param i32 i32 i32) (result i32) (i32.const 44))
  (func (export "path_unlink_file") (param i32 i32 i32) (result i32) (i32.const 44))
  (func (export "path_filestat_get") (param i32 i32 i32 i32 i32) (result i32) (i32.const 44))
  (func (export "path_symlink") (param i32 i32 i32 i32 i32) (result i32) (i32.const 44))
  (func (export "path_readlink") (param i32 i32 i32 i32 i32 i32) (result i32) (i32.const 44))
  (func (export "path_rename") (param i32 i32 i32 i32 i32 i32) (result i32) (i32.const 44))
  (func (export "path_link") (param i32 i32 i32 i32 i32 i32 i32) (result i32) (i32.const 44))
  (func (export "path_filestat_set_times") (param i32 i32 i32 i32 i64 i64 i32) (result i32) (i32.const 44))
  (func (export "path_open") (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32) (i32.const 44))
)
