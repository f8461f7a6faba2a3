//! The control column of `peers/run queue`: a mutex, a deque and a set, with no timers, cache or informer.

use informer_peers::meter::Meter;
use informer_peers::queue::{Queue, WORKERS, cycle, keys, reconciles};
use informer_peers::side::Figures;
use std::collections::{HashSet, VecDeque};
use std::sync::{Arc, Condvar, Mutex};

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = args.iter().map(String::as_str).collect();
    let number = |word: &str| word.parse().expect("a number");
    let figures = match words[..] {
        ["cycle", calls, waiting] => cycle::<Bare>(number(calls), number(waiting)),
        ["reconcile", objects] => reconcile(number(objects)),
        _ => panic!("usage: control-queue cycle CALLS WAITING | reconcile OBJECTS"),
    };
    figures.print_and_exit()
}

#[derive(Clone, Default)]
struct Bare(Arc<(Mutex<State>, Condvar)>);

#[derive(Default)]
struct State {
    ready: VecDeque<Arc<str>>,
    known: HashSet<Arc<str>>,
    sleeping: usize,
}

impl Queue for Bare {
    fn add(&mut self, key: Arc<str>) {
        let (state, added) = &*self.0;
        let mut state = state.lock().expect("no panic");
        if state.known.insert(Arc::clone(&key)) {
            state.ready.push_back(key);
        }
        if std::mem::take(&mut state.sleeping) > 0 {
            added.notify_all();
        }
    }

    fn take(&mut self) -> Arc<str> {
        let (mutex, added) = &*self.0;
        let mut state = mutex.lock().expect("no panic");
        let key = loop {
            if let Some(key) = state.ready.pop_front() {
                break key;
            }
            state.sleeping += 1;
            state = added.wait(state).expect("no panic");
        };
        // A worker holds no lock between get and done.
        drop(state);
        mutex.lock().expect("no panic").known.remove(&key);
        key
    }
}

fn reconcile(objects: usize) -> Figures {
    let mut queue = Bare::default();
    let keys = keys(objects);
    let (count, wait) = reconciles(objects);
    for _ in 0..WORKERS {
        let mut queue = queue.clone();
        let count = count.clone();
        std::thread::spawn(move || {
            loop {
                queue.take();
                count();
            }
        });
    }
    let meter = Meter::start();
    keys.iter().for_each(|key| queue.add(Arc::clone(key)));
    wait(meter)
}
