//! The side `defaults` of `checks/peers/run operator`: the example operator without `skip_timer_reconciles`.

include!(concat!(env!("OUT_DIR"), "/example.rs"));
