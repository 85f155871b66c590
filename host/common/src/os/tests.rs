//! They test the way that the process takes. `cargo xtask test` runs them with both.

use std::os::unix::net::{UnixListener, UnixStream};

use super::*;

#[test]
fn the_variable_chooses_the_portable_way() {
    let is_portable = cfg!(target_os = "linux") && std::env::var_os(PORTABLE).is_some();
    assert_eq!(system().name() == "portable", is_portable);
}

#[test]
fn cleared_pages_are_zero_and_cost_nothing_and_their_neighbours_stay() {
    let page = page_size();
    let base = map(4 * page).unwrap();
    let touched = || system().touched_pages(base.addr().get() / page, 4);
    // SAFETY: the mapping is this test's.
    unsafe {
        base.write_bytes(7, 4 * page);
        assert_eq!(touched(), Some(4));
        system().clear(base.as_ptr().add(page), 2 * page).unwrap();
        assert_eq!(touched(), Some(2));
        let expected = [7, 0, 0, 7].map(|byte| vec![byte; page]).concat();
        assert!(std::slice::from_raw_parts(base.as_ptr(), 4 * page) == expected);
        unmap(base, 4 * page);
    }
}

#[test]
fn a_mapping_that_cannot_grow_stays() {
    let base = map(page_size()).unwrap();
    // SAFETY: the mapping is this test's.
    unsafe {
        base.write(7);
        assert!(system().grow(base, page_size(), 1 << 62).is_err());
        assert_eq!(base.read(), 7);
        unmap(base, page_size());
    }
}

#[test]
fn the_clock_of_leases_is_no_slower_than_that_of_deadlines() {
    let (lease, start) = (crate::clock::boot_time(), std::time::Instant::now());
    let passed = std::iter::repeat_with(|| start.elapsed()).find(|time| time.as_millis() >= 5);
    // macOS counts whole microseconds.
    assert!(Some(crate::clock::boot_time().since(lease) + Duration::from_micros(2)) >= passed);
}

#[test]
fn sockets_leave_nothing_behind() {
    let directory =
        system().socket_directory(&format!("stead-test-{}", std::process::id())).unwrap();
    let (path, socket) = (directory.path().to_owned(), directory.path().join("socket"));
    if directory.is_on_disk {
        let _listener = UnixListener::bind(&socket).unwrap();
        UnixStream::connect(&socket).unwrap();
        assert_eq!(std::fs::metadata(&path).unwrap().mode() & 0o777, 0o700);
    }
    drop(directory);
    assert!(!path.exists());
}

#[test]
fn the_size_of_the_machine_is_known() {
    assert!(system().machine_bytes() > Some(100 << 20));
}
