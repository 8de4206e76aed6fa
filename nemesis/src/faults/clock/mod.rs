//! Clock faults. The mechanism is [`machine::clock`].

pub(crate) mod wrong_clock;
