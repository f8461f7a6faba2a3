//! One random history: its steps, its restarts and its checks.

use super::consumer::{Consumer, versions_of};
use super::server::{Pod, Server, is_undecodable};
use crate::{TestDriver, factory, spec};
use informer_core::DynamicObject;
use informer_core::object::DecodeError;
use informer_core::reflector::Tuning;
use informer_core::rng::Rng;
use informer_core::store::checkpoint::Saved;
use informer_core::time::Duration;
use informer_runtime::__private::{AfterSave, SaveWait, Wait};
use informer_runtime::Error;
use informer_runtime::informers::factory::FactoryCore;
use informer_runtime::informers::informer::InformerHandle;
use informer_runtime::informers::informer::driver::IoEvent;

const STEPS: usize = 100;

/// Far more steps than a consumer needs for the backlog of a whole history.
const MAX_CONSUMER_STEPS: usize = 10_000;

/// One run of the program.
struct Run {
    factory: FactoryCore,
    informer: InformerHandle<DynamicObject>,
    driver: TestDriver,
    /// The watch receives no events, and will expire.
    has_outage: bool,
}

impl Run {
    /// Starts an informer with these consumers, and responds to its first list. Some are added only after that.
    fn start(server: &Server, consumers: &mut [Consumer], saved: Option<Saved<DynamicObject>>, rng: &mut Rng) -> Self {
        let decode = |pod| if is_undecodable(&pod) { Err(DecodeError::new("on purpose")) } else { Ok(pod) };
        // Otherwise the backoff outgrows the time that passes in `relist`.
        let mut tuning = Tuning::default();
        tuning.backoff = Duration::from_millis(10);
        tuning.backoff_cap = Duration::from_millis(10);
        let mut spec = spec().transform(decode).tuning(tuning).schema("pods");
        if let Some(saved) = saved {
            spec = spec.preloaded(saved);
        }
        let factory = factory();
        let informer = factory.informer(spec).unwrap();
        let (early, late): (Vec<_>, Vec<_>) = consumers.iter_mut().partition(|_| rng.below(3) > 0);
        for consumer in early {
            consumer.subscribe(&informer);
        }
        let mut driver = TestDriver::take(&factory);
        driver.process(IoEvent::Start);
        driver.respond_to_list(&server.version(), &server.list());
        for consumer in late {
            consumer.subscribe(&informer);
        }
        Run { factory, informer, driver, has_outage: false }
    }

    /// Calls `save` or `drain_and_save`, and lets the driver take the state.
    fn begin_save(&mut self, after: AfterSave) -> SaveWait<DynamicObject> {
        let mut wait = SaveWait::new(&self.informer, after);
        assert!(!wait.poll(&self.factory, false).unwrap());
        self.driver.process(IoEvent::Tick);
        wait
    }
}

pub(super) struct History {
    rng: Rng,
    server: Server,
    consumers: Vec<Consumer>,
    run: Run,
    /// What has happened, for the report of a failure.
    steps: Vec<String>,
}

impl History {
    pub(super) fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let server = Server::new();
        let mut consumers = Consumer::all(&mut rng);
        let run = Run::start(&server, &mut consumers, None, &mut rng);
        History { rng, server, consumers, run, steps: Vec::new() }
    }

    /// After a failure, returns the steps and then what is wrong.
    pub(super) fn run(mut self) -> Result<(), Vec<String>> {
        let result = (0..STEPS).try_for_each(|_| self.step()).and_then(|()| {
            self.restart_after_drain_and_save();
            self.check()
        });
        result.map_err(|failure| [self.steps, vec![failure]].concat())
    }

    fn step(&mut self) -> Result<(), String> {
        match self.rng.below(50) {
            0 => return self.check(),
            1 => self.restart_after_save(),
            2 | 3 => self.restart_after_drain_and_save(),
            4 => self.restart_after_saved(),
            5..8 => self.disturb_consumer(),
            _ => self.ordinary_step(),
        }
        Ok(())
    }

    fn disturb_consumer(&mut self) {
        let index = self.rng.below(self.consumers.len() as u64) as usize;
        let consumer = &mut self.consumers[index];
        let how = consumer.disturb(&mut self.rng);
        self.steps.push(format!("{consumer} {how}"));
    }

    fn ordinary_step(&mut self) {
        match self.rng.below(20) {
            0 if !self.run.has_outage => {
                self.steps.push("an outage begins".into());
                self.run.has_outage = true;
            }
            1..4 => self.end_outage(),
            4..11 => self.step_consumers(),
            _ => self.change(),
        }
    }

    fn change(&mut self) {
        let (kind, pod) = self.server.change(&mut self.rng);
        self.steps.push(format!("{kind} {pod}"));
        if !self.run.has_outage {
            self.run.driver.event(kind, &pod.json());
        }
    }

    fn end_outage(&mut self) {
        if std::mem::take(&mut self.run.has_outage) {
            self.steps.push("a relist ends the outage".into());
            self.run.driver.relist(&self.server.version(), &self.server.list());
        }
    }

    fn step_consumers(&mut self) {
        self.steps.push("the consumers work".into());
        for consumer in &mut self.consumers {
            for _ in 0..self.rng.below(4) {
                consumer.step(&mut self.rng);
            }
        }
    }

    /// Restarts at once, whatever the consumers have processed.
    fn restart_after_saved(&mut self) {
        self.steps.push("saved".into());
        self.restart(self.run.informer.saved().unwrap());
    }

    /// Restarts as soon as `save` returns. The cache does not change meanwhile, because no run would report the
    /// deletion of an object that was created after the save.
    fn restart_after_save(&mut self) {
        self.steps.push("save".into());
        let wait = self.run.begin_save(AfterSave::Continue);
        let saved = self.finish_save(wait, History::step_consumers);
        self.restart(saved);
    }

    /// Restarts soon after `drain_and_save` returns. The cache keeps changing, and the first calls may time out.
    fn restart_after_drain_and_save(&mut self) {
        self.steps.push("drain_and_save".into());
        let mut wait = self.run.begin_save(AfterSave::Drain);
        while self.rng.below(3) == 0 {
            let timed_out = true;
            match wait.poll(&self.run.factory, timed_out) {
                Err(Error::NotSaved { .. }) => {}
                Err(error) => panic!("{error}"),
                Ok(_) => return self.restart(wait.finish().unwrap()),
            }
            self.steps.push("drain_and_save times out".into());
            for _ in 0..self.rng.below(8) {
                self.ordinary_step();
            }
            self.steps.push("drain_and_save again".into());
            wait = self.run.begin_save(AfterSave::Drain);
        }
        let saved = self.finish_save(wait, History::ordinary_step);
        self.steps.push("drain_and_save returns".into());
        for _ in 0..self.rng.below(8) {
            self.ordinary_step();
        }
        self.restart(saved);
    }

    fn finish_save(&mut self, mut wait: SaveWait<DynamicObject>, meanwhile: fn(&mut Self)) -> Saved<DynamicObject> {
        for _ in 0..MAX_CONSUMER_STEPS {
            if wait.poll(&self.run.factory, false).unwrap() {
                return wait.finish().unwrap();
            }
            meanwhile(self);
        }
        let timed_out = true;
        self.steps.dedup();
        panic!("the save does not end: {:?}\n{}", wait.poll(&self.run.factory, timed_out), self.steps.join("\n"));
    }

    fn restart(&mut self, saved: Saved<DynamicObject>) {
        self.steps.push(format!("the program stops, and has saved {:?}", saved.objects()));
        let living: Vec<_> = self.server.pods().map(Pod::uid).collect();
        for consumer in &self.consumers {
            consumer.forget_objects_after(&saved);
            consumer.forget_replaced_objects(&saved);
            consumer.protect(&saved, &living);
        }
        self.run.has_outage = true;
        for _ in 0..self.rng.below(4) {
            self.change();
        }
        self.steps.push("the program starts".into());
        self.run = Run::start(&self.server, &mut self.consumers, Some(saved), &mut self.rng);
    }

    /// Lets the cache and the consumers catch up, and compares them.
    fn check(&mut self) -> Result<(), String> {
        self.end_outage();
        self.run.driver.process(IoEvent::Tick); // attaches the consumers that were added late
        self.steps.push("the consumers catch up".into());
        let cached: Vec<_> = self.run.informer.lister().list().iter().cloned().collect();

        // Only an undecodable object may be missing from the cache, or have an older version there.
        let mut unmatched = versions_of(&cached);
        for pod in self.server.pods() {
            let version = unmatched.remove(&pod.uid());
            if pod.decodes() && version != Some(pod.version.to_string()) {
                return Err(format!("the server has {pod}, but the cache has version {version:?}"));
            }
        }
        if !unmatched.is_empty() {
            return Err(format!("the cache still has {unmatched:?}"));
        }

        for consumer in &mut self.consumers {
            let has_caught_up = (0..MAX_CONSUMER_STEPS).any(|_| !consumer.step(&mut self.rng));
            assert!(has_caught_up, "{consumer} does not catch up");
            consumer.compare_with(&cached)?;
        }
        Ok(())
    }
}
