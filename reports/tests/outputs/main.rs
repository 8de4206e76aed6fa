//! The outputs of `reports`, from generated run directories and campaigns.

mod baseline;
mod campaign;
mod campaigns;
mod exploration;
mod fixture;
mod incidents;
mod markup;
mod record;
mod render;
mod retests;
mod seed_versions;
mod snapshot;
