//! Each fault has a function of its own, which a crash report must name.
use std::hint::black_box;

pub fn cause(fault: &str) {
    match fault {
        "overflow" => drop(Parser(0_u8).descend()),
        "abort" => give_up(),
        "allocation" => drop(black_box(allocate())),
        "double panic" => {
            let _guard = Guard;
            panic!("the first panic");
        }
        _ => panic!("no such fault"),
    }
}

struct Parser<T>(T);

impl<T> Parser<T> {
    #[inline(never)]
    fn descend(&self) -> Vec<u8> {
        let node = black_box(vec![0]);
        if !node.is_empty() {
            black_box(black_box(self).descend());
        }
        node
    }
}

#[inline(never)]
fn give_up() {
    std::process::abort();
}

#[inline(never)]
fn allocate() -> Vec<u8> {
    Vec::with_capacity(black_box(1 << 60))
}

struct Guard;

impl Drop for Guard {
    #[inline(never)]
    fn drop(&mut self) {
        black_box(abort_on_panic as extern "C" fn())();
    }
}

extern "C" fn abort_on_panic() {
    panic!("the second panic");
}
