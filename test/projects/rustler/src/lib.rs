//! A Rustler library that works, and fails in each way that safe Rust can.
use rustler::{Binary, Env, LocalPid, OwnedEnv, Resource, ResourceArc};
use std::thread;

mod faults;

struct Document {
    text: String,
    observer: LocalPid,
}

#[rustler::resource_impl]
impl Resource for Document {
    fn destructor(self, env: Env<'_>) {
        let _ = env.send(&self.observer, ("dropped", self.text));
    }
}

#[rustler::nif]
fn open(text: String, observer: LocalPid) -> ResourceArc<Document> {
    ResourceArc::new(Document { text, observer })
}

#[rustler::nif]
fn bytes(env: Env<'_>, document: ResourceArc<Document>) -> Binary<'_> {
    document.make_binary(env, |document| document.text.as_bytes())
}

#[rustler::nif]
fn send_from_thread(receiver: LocalPid, document: ResourceArc<Document>) {
    thread::spawn(move || OwnedEnv::new().send_and_clear(&receiver, |_| ("sent", document)));
}

#[rustler::nif]
fn os_pid() -> u32 {
    std::process::id()
}

#[rustler::nif]
fn fail(fault: &str) {
    faults::cause(fault);
}

#[rustler::nif(schedule = "DirtyCpu")]
fn fail_on_thread(fault: String) -> bool {
    thread::spawn(move || faults::cause(&fault)).join().is_ok()
}

rustler::init!("Elixir.Sample");
