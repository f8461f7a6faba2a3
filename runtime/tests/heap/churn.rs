//! Several threads request, start, wait for, drain, stop and drop informers, handlers, sources and factories at random.
//!
//! The oracles: what was not stopped keeps delivering, every wait succeeds, no failure is reported, and threads,
//! descriptors and the heap return to their level. Each adapter supplies `adapter` and `Executor`. `INFORMER_SEEDS`
//! multiplies the number of rounds.

use crate::Executor;
use crate::adapter::caching::Leased;
use crate::adapter::handlers::Registration;
use crate::adapter::triggers::{SourceHandle, mapped};
use crate::adapter::*;
use crate::heap::{Heap, PATIENCE, Widget, alone, descriptors, eventually, key, threads};
use informer_core::rng::Rng;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU32, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::thread;

const USERS: u64 = 4;
const STEPS: usize = 60;

/// What the executor may keep of its peak. A round has about a hundred informers of several kilobytes each.
const HEAP_TOLERANCE: usize = 96 * 1024;

/// What the threads of one round share.
struct Program<'a> {
    executor: &'a Executor,
    url: &'a str,
    options: FactoryOptions,
    factory: Factory,
    controller: RunningController,
    /// The names of the keys that the controller has reconciled.
    reconciled: Arc<Mutex<Vec<String>>>,
}

/// How a user holds its informer, which decides how it lets go.
enum Hold {
    /// Other users may lease the same one.
    Lease(Leased<Informer<Widget>>),
    Alone,
    OwnFactory(Factory),
}

/// An informer, and what one user has attached to it.
struct View {
    name: String,
    informer: Informer<Widget>,
    hold: Hold,
    handler: Handler,
    source: Option<SourceHandle>,
}

/// Records the last size of its user's widget.
struct Handler {
    registration: Registration,
    size: Arc<AtomicU32>,
}

/// One thread, with a widget that only it writes.
struct User<'a> {
    program: &'a Program<'a>,
    rng: Rng,
    name: String,
    size: u32,
    views: Vec<View>,
}

impl User<'_> {
    fn run(mut self) {
        let Program { executor, factory, .. } = self.program;
        let _entered = executor.enter();
        let api = factory.client().api::<Widget>();
        executor.wait(api.create("ns", &Widget::new(&self.name, self.size))).unwrap();
        for step in 0..STEPS {
            let Some(view) = self.take_view() else {
                self.open(format!("{}-{step}", self.name));
                continue;
            };
            match self.rng.below(8) {
                0..4 => self.close(view),
                4 => self.replace_handler(view),
                5 | 6 => self.toggle_source(view),
                _ => {
                    self.views.push(view);
                    self.check_deliveries();
                }
            }
        }
        self.check_deliveries();
        while let Some(view) = self.views.pop() {
            self.close(view);
        }
        _ = executor.wait(api.delete(&key(&self.name), DeleteOptions::default())).unwrap();
    }

    fn take_view(&mut self) -> Option<View> {
        let index = self.rng.below(5) as usize;
        (index < self.views.len()).then(|| self.views.swap_remove(index))
    }

    fn open(&mut self, name: String) {
        let Program { executor, url, options, .. } = self.program;
        // Each selector matches every widget.
        let spec = |label: &str| InformerSpec::<Widget>::new().labels(&format!("!{label}").parse().unwrap());
        let mut factory = self.program.factory.clone();
        let (informer, hold) = match self.rng.below(4) {
            0 => (factory.informer_with(spec(&name)), Hold::Alone),
            1 => {
                factory = Factory::with_options(client(url), options.clone());
                (factory.informer(), Hold::OwnFactory(factory.clone()))
            }
            _ => {
                let lease = factory.lease(spec(&format!("shared-{}", self.rng.below(8)))).unwrap();
                (Informer::clone(&lease), Hold::Lease(lease))
            }
        };
        let handler = self.add_handler(&informer);
        factory.start();
        match self.rng.below(4) {
            0 => {} // it may be stopped before it has synced
            1 => executor.wait(factory.catch_up(PATIENCE)).unwrap(),
            _ => {
                executor.wait(factory.synced(PATIENCE)).unwrap();
                assert!(informer.has_synced());
            }
        }
        self.views.push(View { name, informer, hold, handler, source: None });
    }

    fn add_handler(&self, informer: &Informer<Widget>) -> Handler {
        let size = Arc::new(AtomicU32::new(0));
        let last = Arc::clone(&size);
        let name = self.name.clone();
        let registration = informer.handle(move |event| {
            if event.key().name() == name {
                last.store(event.object().size, SeqCst);
            }
        });
        Handler { registration, size }
    }

    fn replace_handler(&mut self, mut view: View) {
        let registration = &view.handler.registration;
        let waits = self.rng.below(2) == 0;
        // A thread outside the runtime may block, on every adapter.
        let drain = || registration.drain(if waits { PATIENCE } else { Default::default() }).unwrap();
        let is_drained = thread::scope(|scope| scope.spawn(drain).join().unwrap());
        assert!(is_drained || !waits);
        eventually("the drained handler is finished", || registration.is_finished());
        assert!(registration.has_synced());
        view.handler = self.add_handler(&view.informer);
        self.views.push(view);
    }

    fn toggle_source(&mut self, mut view: View) {
        if let Some(source) = view.source.take() {
            source.remove();
        } else {
            let user = self.name.clone();
            let name = view.name.clone();
            let to_key = move |widget: &Obj<Widget>| {
                (widget.key().name() == user).then(|| key(&format!("{name}-{}", widget.size)))
            };
            view.source = Some(self.program.controller.watches(&view.informer, mapped(to_key)).unwrap());
        }
        self.views.push(view);
    }

    fn close(&mut self, view: View) {
        let executor = self.program.executor;
        if let Some(source) = view.source {
            source.remove();
        }
        let waits = self.rng.below(2) == 0;
        match view.hold {
            Hold::Lease(lease) => {
                drop(lease);
                view.handler.registration.remove();
            }
            Hold::Alone if waits => executor.wait(view.informer.stop(PATIENCE)).unwrap(),
            Hold::Alone => view.informer.request_stop(),
            Hold::OwnFactory(factory) if waits => executor.wait(factory.stop(PATIENCE)).unwrap(),
            Hold::OwnFactory(factory) => factory.request_stop(),
        }
        eventually("the handler is finished", || view.handler.registration.is_finished());
    }

    fn check_deliveries(&mut self) {
        let Program { executor, factory, reconciled, .. } = self.program;
        self.size += 1;
        let patch = serde_json::json!({"size": self.size});
        executor.wait(factory.client().api::<Widget>().merge_patch(&key(&self.name), &patch)).unwrap();
        for view in &self.views {
            eventually("the handler has the change", || view.handler.size.load(SeqCst) == self.size);
            let expected = format!("{}-{}", view.name, self.size);
            eventually("the source has enqueued its key", || {
                view.source.is_none() || reconciled.lock().unwrap().contains(&expected)
            });
        }
    }
}

fn client(url: &str) -> Client {
    Client::connect(Config::from_url(url).unwrap()).unwrap()
}

fn thread_names() -> Vec<String> {
    let tasks = std::fs::read_dir("/proc/self/task").unwrap().flatten();
    tasks.filter_map(|task| std::fs::read_to_string(task.path().join("comm")).ok()).collect()
}

fn descriptor_targets() -> Vec<PathBuf> {
    let descriptors = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
    descriptors.filter_map(|descriptor| std::fs::read_link(descriptor.path()).ok()).collect()
}

fn round(executor: &Executor, url: &str, seed: u64, has_manager: bool) {
    eprintln!("seed {seed}, manager: {has_manager}");
    let failures = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&failures);
    let options = FactoryOptions::observed(Arc::new(move |event| {
        if event.is_failure() {
            log.lock().unwrap().push(event.to_string());
        }
    }));
    let manager_options = ManagerOptions::new().handle_signals(false).factory(options.clone());
    let manager = has_manager.then(|| Manager::new(client(url), manager_options).unwrap());
    let factory = match &manager {
        Some(manager) => manager.factory().clone(),
        None => Factory::with_options(client(url), options.clone()),
    };
    let reconciled = Arc::new(Mutex::new(Vec::new()));
    let log = Arc::clone(&reconciled);
    let controller = Controller::new(factory.informer::<Widget>()).start(move |key, _| {
        log.lock().unwrap().push(key.name().to_string());
        Executor::ready(Ok(Outcome::done()))
    });
    let program = Program { executor, url, options, factory, controller, reconciled };

    thread::scope(|scope| {
        let handle = manager.as_ref().map(Manager::handle);
        if let Some(manager) = manager {
            scope.spawn(|| executor.wait(manager.run()).unwrap());
        }
        let users: Vec<_> = (0..USERS)
            .map(|number| User {
                program: &program,
                rng: Rng::new(seed * USERS + number),
                name: format!("user-{number}"),
                size: 1,
                views: Vec::new(),
            })
            .map(|user| scope.spawn(|| user.run()))
            .collect();
        let failed_users = users.into_iter().filter_map(|user| user.join().err()).count();
        let is_healthy = handle.is_none_or(|handle| handle.is_healthy()) && !program.controller.is_stopped();
        let informers = program.factory.health().informers.len();
        executor.wait(program.factory.stop(PATIENCE)).unwrap();
        assert_eq!(*failures.lock().unwrap(), [""; 0]);
        assert_eq!(failed_users, 0);
        assert!(is_healthy);
        assert_eq!(informers, 1, "only that of the controller is left");
    });
}

#[test]
fn churn_of_informers_keeps_delivering_and_leaves_nothing() {
    alone(|url| {
        let executor = Executor::start();
        let _entered = executor.enter();
        let idle = (threads(), descriptors());
        let run = |seeds: std::ops::Range<u64>| {
            for seed in seeds {
                round(&executor, url, seed, seed % 2 == 1);
            }
            eventually("threads and descriptors are back at their level", || {
                let names = thread_names();
                // smol's blocking pool keeps its threads for the life of the process.
                let pool = names.iter().filter(|name| name.starts_with("blocking-")).count();
                if threads() <= idle.0 + pool && descriptors() <= idle.1 {
                    return Ok(());
                }
                Err(format!("at first {idle:?}, now {names:?} and {:?}", descriptor_targets()))
            });
            Heap::now().bytes
        };
        let factor = std::env::var("INFORMER_SEEDS").map_or(1, |factor| factor.parse().unwrap());
        let before = run(0..2);
        let after = run(2..2 + 2 * factor);
        assert!(after <= before + HEAP_TOLERANCE, "{after} bytes after {before}");
    });
}
