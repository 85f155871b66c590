;; WASI preview 1 for Go's runtime: output, clocks and random numbers, but no files, sockets or variables.
;;
;; The usual adapter allocates memory in the module. Go's runtime calls WASI where it cannot allocate, so this one never does.
(module
  (import "env" "memory" (memory 0))
  (import "wasi:cli/stdout@0.2.3" "get-stdout" (func $stdout (result i32)))
  (import "wasi:cli/stderr@0.2.3" "get-stderr" (func $stderr (result i32)))
  (import "wasi:io/streams@0.2.3" "[method]output-stream.blocking-write-and-flush" (func $write (param i32 i32 i32 i32)))
  (import "wasi:io/streams@0.2.3" "[resource-drop]output-stream" (func $close (param i32)))
  ;; In Stead, this clock shows the time of day too. It is 0 outside commands.
  (import "wasi:clocks/monotonic-clock@0.2.3" "now" (func $now (result i64)))
  (import "wasi:random/random@0.2.3" "get-random-u64" (func $random (result i64)))

  (global $OK i32 (i32.const 0))
  (global $EAGAIN i32 (i32.const 6))
  (global $EBADF i32 (i32.const 8))
  ;; For results of the host. Go's linker leaves the first 12 KiB of the memory unused.
  (global $SCRATCH i32 (i32.const 4096))
  ;; A copy of the output of init, which internal/abi/init_wasip1.go prints.
  (global $INIT_OUTPUT i32 (i32.const 5120))
  (global $INIT_OUTPUT_BYTES_MAX i32 (i32.const 7168))
  (global $WRITE_BYTES_MAX i32 (i32.const 4096))
  ;; A file that becomes readable when all goroutines wait. The SDK reads it, and then waits for the host.
  (global $IDLE_FD i32 (i32.const 1000))

  (global $is_held (mut i32) (i32.const 0))
  (global $is_in_init (mut i32) (i32.const 1))
  (global $init_bytes (mut i32) (i32.const 0))
  (global $draws (mut i32) (i32.const 0))
  (global $is_idle (mut i32) (i32.const 0))
  ;; The time until Go's next timer, or -1.
  (global $idle_ns (mut i64) (i64.const 0))
  (global $wall_ns (mut i64) (i64.const 0))
  (global $last_command_ns (mut i64) (i64.const 0))
  ;; The time of the event that is being applied. It is negative if there is none.
  (global $event_ms (mut i64) (i64.const -1))
  (global $has_read_event_time (mut i32) (i32.const 0))
  ;; Go's runtime does not start at 0.
  (global $monotonic_ns (mut i64) (i64.const 1))

  ;; A component must not call the host from cabi_realloc, but the garbage collector reads the clock.
  (func (export "stead_hold") (param $is_on i32)
    (global.set $is_held (local.get $is_on)))

  ;; The time of a command may be before that of the last one, so only steps forward are added up.
  (func $read_clock
    (global.set $wall_ns (call $now))
    (if (i64.eqz (global.get $wall_ns)) (then (return)))
    (if (i64.gt_u (global.get $wall_ns) (global.get $last_command_ns))
      (then
        (global.set $monotonic_ns
          (i64.add (global.get $monotonic_ns) (i64.sub (global.get $wall_ns) (global.get $last_command_ns))))))
    (global.set $last_command_ns (global.get $wall_ns)))

  (func (export "stead_show_event_time") (param $ms i64)
    (global.set $event_ms (local.get $ms)))

  (func (export "clock_time_get") (param $is_monotonic i32) (param i64) (param $time i32) (result i32)
    (if (i32.and (i32.eqz (local.get $is_monotonic)) (i64.ge_s (global.get $event_ms) (i64.const 0)))
      (then
        (global.set $has_read_event_time (i32.const 1))
        (i64.store (local.get $time) (i64.mul (global.get $event_ms) (i64.const 1000000)))
        (return (global.get $OK))))
    ;; time.Now reads the monotonic clock next, and takes 0 for no reading. Sub and Before then compare the stored times.
    (if (global.get $has_read_event_time)
      (then
        (global.set $has_read_event_time (i32.const 0))
        (i64.store (local.get $time) (i64.const 0))
        (return (global.get $OK))))
    (if (i32.eqz (global.get $is_held)) (then (call $read_clock)))
    (i64.store (local.get $time) (select (global.get $monotonic_ns) (global.get $wall_ns) (local.get $is_monotonic)))
    (global.get $OK))

  (func (export "clock_res_get") (param i32) (param $resolution i32) (result i32)
    (i64.store (local.get $resolution) (i64.const 1000000))
    (global.get $OK))

  (func $min (param i32 i32) (result i32)
    (select (local.get 0) (local.get 1) (i32.lt_u (local.get 0) (local.get 1))))

  (func (export "stead_draws") (result i32) (global.get $draws))

  (func (export "random_get") (param $at i32) (param $left i32) (result i32)
    (local $count i32)
    (global.set $draws (i32.add (global.get $draws) (i32.const 1)))
    (loop $next
      (local.set $count (call $min (local.get $left) (i32.const 8)))
      (i64.store (global.get $SCRATCH) (call $random))
      (memory.copy (local.get $at) (global.get $SCRATCH) (local.get $count))
      (local.set $at (i32.add (local.get $at) (local.get $count)))
      (br_if $next (local.tee $left (i32.sub (local.get $left) (local.get $count)))))
    (global.get $OK))

  (func (export "stead_end_init") (result i32)
    (global.set $is_in_init (i32.const 0))
    (global.get $init_bytes))

  (func $copy_init_output (param $at i32) (param $count i32)
    (local $kept i32)
    (local.set $kept (call $min (global.get $init_bytes) (global.get $INIT_OUTPUT_BYTES_MAX)))
    (memory.copy
      (i32.add (global.get $INIT_OUTPUT) (local.get $kept))
      (local.get $at)
      (call $min (local.get $count) (i32.sub (global.get $INIT_OUTPUT_BYTES_MAX) (local.get $kept))))
    (global.set $init_bytes (i32.add (global.get $init_bytes) (local.get $count))))

  ;; Streams take bytes. `stead:function/output` would trap on text that is not UTF-8.
  (func $print (param $fd i32) (param $at i32) (param $left i32)
    (local $stream i32) (local $count i32)
    (if (global.get $is_held) (then (return)))
    (if (global.get $is_in_init) (then (call $copy_init_output (local.get $at) (local.get $left))))
    (local.set $stream (if (result i32) (i32.eq (local.get $fd) (i32.const 1)) (then (call $stdout)) (else (call $stderr))))
    (loop $next
      (local.set $count (call $min (local.get $left) (global.get $WRITE_BYTES_MAX)))
      (call $write (local.get $stream) (local.get $at) (local.get $count) (global.get $SCRATCH))
      (local.set $at (i32.add (local.get $at) (local.get $count)))
      (br_if $next (local.tee $left (i32.sub (local.get $left) (local.get $count)))))
    (call $close (local.get $stream)))

  ;; A buffer is an address and a length.
  (func (export "fd_write") (param $fd i32) (param $buffer i32) (param $buffers i32) (param $written i32) (result i32)
    (local $sum i32)
    (if (i32.and (i32.ne (local.get $fd) (i32.const 1)) (i32.ne (local.get $fd) (i32.const 2)))
      (then (return (global.get $EBADF))))
    (loop $next
      (if (local.get $buffers)
        (then
          (call $print (local.get $fd) (i32.load (local.get $buffer)) (i32.load offset=4 (local.get $buffer)))
          (local.set $sum (i32.add (local.get $sum) (i32.load offset=4 (local.get $buffer))))
          (local.set $buffer (i32.add (local.get $buffer) (i32.const 8)))
          (local.set $buffers (i32.sub (local.get $buffers) (i32.const 1)))
          (br $next))))
    (i32.store (local.get $written) (local.get $sum))
    (global.get $OK))

  ;; Standard input is empty.
  (func (export "fd_read") (param $fd i32) (param $buffer i32) (param i32) (param $read i32) (result i32)
    (i32.store (local.get $read) (i32.const 0))
    (if (i32.eqz (local.get $fd)) (then (return (global.get $OK))))
    (if (i32.ne (local.get $fd) (global.get $IDLE_FD)) (then (return (global.get $EBADF))))
    (if (i32.eqz (global.get $is_idle)) (then (return (global.get $EAGAIN))))
    (global.set $is_idle (i32.const 0))
    (i64.store (i32.load (local.get $buffer)) (global.get $idle_ns))
    (i32.store (local.get $read) (i32.const 8))
    (global.get $OK))

  ;; The idle file is a character device (2) that does not block (4), so Go polls it.
  (func (export "fd_fdstat_get") (param $fd i32) (param $stat i32) (result i32)
    (if (i32.ne (local.get $fd) (global.get $IDLE_FD)) (then (return (global.get $EBADF))))
    (memory.fill (local.get $stat) (i32.const 0) (i32.const 24))
    (i32.store8 (local.get $stat) (i32.const 2))
    (i32.store16 offset=2 (local.get $stat) (i32.const 4))
    (global.get $OK))

  ;; Never waits. A subscription has 48 bytes, with its kind at 8: a clock (0), which Go puts first, or a read (1).
  (func (export "poll_oneoff") (param $first i32) (param $event i32) (param $count i32) (param $events i32) (result i32)
    (local $last i32) (local $timeout_ns i64)
    (i32.store (local.get $events) (i32.const 0))
    (local.set $last (i32.add (local.get $first) (i32.mul (i32.sub (local.get $count) (i32.const 1)) (i32.const 48))))
    (local.set $timeout_ns
      (select (i64.const -1) (i64.load offset=24 (local.get $first)) (i32.load8_u offset=8 (local.get $first))))
    (if (i32.ne (i32.load8_u offset=8 (local.get $last)) (i32.const 1)) (then (return (global.get $OK))))
    (if (i64.eqz (local.get $timeout_ns)) (then (return (global.get $OK))))
    (global.set $is_idle (i32.const 1))
    (global.set $idle_ns (local.get $timeout_ns))
    (memory.fill (local.get $event) (i32.const 0) (i32.const 32))
    (i64.store (local.get $event) (i64.load (local.get $last)))
    (i32.store8 offset=10 (local.get $event) (i32.const 1))
    (i32.store (local.get $events) (i32.const 1))
    (global.get $OK))

  ;; The only argument is an empty name, because packages read os.Args[0].
  (func (export "args_sizes_get") (param $count i32) (param $bytes i32) (result i32)
    (i32.store (local.get $count) (i32.const 1))
    (i32.store (local.get $bytes) (i32.const 1))
    (global.get $OK))
  (func (export "args_get") (param $list i32) (param $text i32) (result i32)
    (i32.store (local.get $list) (local.get $text))
    (i32.store8 (local.get $text) (i32.const 0))
    (global.get $OK))
  (func (export "environ_sizes_get") (param $count i32) (param $bytes i32) (result i32)
    (i32.store (local.get $count) (i32.const 0))
    (i32.store (local.get $bytes) (i32.const 0))
    (global.get $OK))
  (func (export "environ_get") (param i32 i32) (result i32) (global.get $OK))

  (func (export "sched_yield") (result i32) (global.get $OK))
  (func (export "proc_exit") (param i32) unreachable)
  (func (export "proc_raise") (param i32) (result i32) unreachable)

  (func (export "fd_advise") (param i32 i64 i64 i32) (result i32) (global.get $EBADF))
  (func (export "fd_allocate") (param i32 i64 i64) (result i32) (global.get $EBADF))
  (func (export "fd_close") (param i32) (result i32) (global.get $EBADF))
  (func (export "fd_datasync") (param i32) (result i32) (global.get $EBADF))
  (func (export "fd_fdstat_set_flags") (param i32 i32) (result i32) (global.get $EBADF))
  (func (export "fd_fdstat_set_rights") (param i32 i64 i64) (result i32) (global.get $EBADF))
  (func (export "fd_filestat_get") (param i32 i32) (result i32) (global.get $EBADF))
  (func (export "fd_filestat_set_size") (param i32 i64) (result i32) (global.get $EBADF))
  (func (export "fd_filestat_set_times") (param i32 i64 i64 i32) (result i32) (global.get $EBADF))
  (func (export "fd_pread") (param i32 i32 i32 i64 i32) (result i32) (global.get $EBADF))
  (func (export "fd_prestat_dir_name") (param i32 i32 i32) (result i32) (global.get $EBADF))
  (func (export "fd_prestat_get") (param i32 i32) (result i32) (global.get $EBADF))
  (func (export "fd_pwrite") (param i32 i32 i32 i64 i32) (result i32) (global.get $EBADF))
  (func (export "fd_readdir") (param i32 i32 i32 i64 i32) (result i32) (global.get $EBADF))
  (func (export "fd_renumber") (param i32 i32) (result i32) (global.get $EBADF))
  (func (export "fd_seek") (param i32 i64 i32 i32) (result i32) (global.get $EBADF))
  (func (export "fd_sync") (param i32) (result i32) (global.get $EBADF))
  (func (export "fd_tell") (param i32 i32) (result i32) (global.get $EBADF))
  (func (export "path_create_directory") (param i32 i32 i32) (result i32) (global.get $EBADF))
  (func (export "path_filestat_get") (param i32 i32 i32 i32 i32) (result i32) (global.get $EBADF))
  (func (export "path_filestat_set_times") (param i32 i32 i32 i32 i64 i64 i32) (result i32) (global.get $EBADF))
  (func (export "path_link") (param i32 i32 i32 i32 i32 i32 i32) (result i32) (global.get $EBADF))
  (func (export "path_open") (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32) (global.get $EBADF))
  (func (export "path_readlink") (param i32 i32 i32 i32 i32 i32) (result i32) (global.get $EBADF))
  (func (export "path_remove_directory") (param i32 i32 i32) (result i32) (global.get $EBADF))
  (func (export "path_rename") (param i32 i32 i32 i32 i32 i32) (result i32) (global.get $EBADF))
  (func (export "path_symlink") (param i32 i32 i32 i32 i32) (result i32) (global.get $EBADF))
  (func (export "path_unlink_file") (param i32 i32 i32) (result i32) (global.get $EBADF))
  (func (export "sock_accept") (param i32 i32 i32) (result i32) (global.get $EBADF))
  (func (export "sock_recv") (param i32 i32 i32 i32 i32 i32) (result i32) (global.get $EBADF))
  (func (export "sock_send") (param i32 i32 i32 i32 i32) (result i32) (global.get $EBADF))
  (func (export "sock_shutdown") (param i32 i32) (result i32) (global.get $EBADF)))
