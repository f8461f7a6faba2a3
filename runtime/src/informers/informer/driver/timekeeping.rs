//! [`Timekeeping`]: a driver's periodic timer, which detects a suspended machine and blocked handlers.
//!
//! One driver sets the timer for its whole factory. [`wakeups`](crate::informers::informer::wakeups) chooses that *timekeeper*.

use crate::base::guard;
use crate::informers::informer::InformerState;
use crate::informers::informer::wakeups::TimerDuty;
use informer_core::__private::informer::{AnyMachine, ControlInput};
use informer_core::time::{Deadline, Duration, Time};

/// The longest that all drivers of a factory sleep. The monotonic clock stops while the machine is suspended,
/// and nothing else would reveal the half-open watch afterwards. A wake-up costs a few microseconds.
pub const WALL_CLOCK_EVERY: Duration = Duration::from_secs(10);

/// The difference between the wall clock and the drivers' clock at which the state machine is updated. It is large
/// enough to ignore slewing, which moves the clocks apart by up to 0.5 ms per second.
const MAX_DRIFT: Duration = Duration::from_secs(2);

/// What one driver knows of the wall clock, and when its timer is due.
#[derive(Default)]
pub(super) struct Timekeeping {
    /// The last reading that was passed to the state machine.
    last_reading: Option<WallClockReading>,
    /// When to check the handlers of all informers. Set while this driver is the timekeeper.
    next_checks: Option<Time>,
    has_suspended_heartbeat: bool,
}

impl Timekeeping {
    /// Suspends the factory's heartbeat for one step of its timekeeper.
    pub(super) fn wake_up(&mut self, state: &InformerState) {
        if self.next_checks.is_some() {
            self.has_suspended_heartbeat = true;
            state.status.heartbeat.wake_up();
        }
    }

    /// Resumes the heartbeat, even if another driver has become the timekeeper during this step.
    pub(super) fn fall_asleep(&mut self, now: Time, state: &InformerState) {
        if std::mem::take(&mut self.has_suspended_heartbeat) || self.next_checks.is_some() {
            state.status.heartbeat.fall_asleep(now);
        }
    }

    /// Passes the wall clock to the state machine at first, and whenever it has jumped.
    pub(super) fn sync_wall_clock(&mut self, now: Time, state: &InformerState, machine: &mut dyn AnyMachine) {
        let Ok(unix) = guard::call(|| (state.shared.wall_clock)()) else { return };
        let is_first = self.last_reading.is_none();
        let has_jumped = self.last_reading.is_some_and(|last| unix.abs_diff(last.expected_at(now)) >= MAX_DRIFT);
        if is_first || has_jumped {
            self.last_reading = Some(WallClockReading { unix, at: now });
            machine.handle_control(now, ControlInput::WallClock(unix));
        }

        // The drivers that rely on the timekeeper would sleep through the jump.
        let drivers = &state.shared.drivers;
        if has_jumped && drivers.duty_of(state.status.driver) == TimerDuty::Everyones {
            drivers.wake_all();
        }
    }

    /// Runs the factory's periodic checks if that is up to this driver. Returns when to read the wall clock again.
    pub(super) fn run_timer(&mut self, now: Time, state: &InformerState) -> Option<Deadline> {
        let drivers = &state.shared.drivers;
        let at = match drivers.duty_of(state.status.driver) {
            TimerDuty::None => {
                self.next_checks = None;
                return None;
            }
            TimerDuty::Own => now + WALL_CLOCK_EVERY,
            TimerDuty::Everyones => {
                if self.next_checks.is_some_and(|due| due <= now) {
                    self.next_checks = None;
                    drivers.run_checks(now);
                }
                *self.next_checks.get_or_insert(now + WALL_CLOCK_EVERY)
            }
        };
        Some(Deadline { at, why: "wall clock" })
    }
}

/// A wall clock reading, and the driver's time when it was taken.
#[derive(Clone, Copy)]
struct WallClockReading {
    unix: Duration,
    at: Time,
}

impl WallClockReading {
    /// What the wall clock shows at `now` if both clocks have advanced equally.
    fn expected_at(self, now: Time) -> Duration {
        self.unix.saturating_add(now.since(self.at))
    }
}
