//! The outputs of `reports`, from generated run directories and campaigns.

mod ages;
mod baseline;
mod campaign;
mod campaigns;
mod detection;
mod excuses;
mod exploration;
mod first_format;
mod fixture;
mod incidents;
mod markup;
mod record;
mod render;
mod retests;
mod seed_versions;
mod separate_bugs;
mod snapshot;

/// The numbers of new, ongoing and fixed bugs.
fn news(summary: &::campaign::Summary) -> [usize; 3] {
    let answer = reports::campaign::Answer::of(summary);
    [answer.new_bugs, answer.ongoing_bugs, answer.fixed_bugs]
}
