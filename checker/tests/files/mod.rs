//! The file of a generated history is read as it was written.

use std::fs::File;

use checker::simulation::{SimulatedModel, Simulation, simulate};
use history::operation::Pairing;
use history::{Event, EventReader, HistoryWriter, read_history};

#[test]
fn file_of_every_model_is_read_as_it_was_written() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("history.jsonl");
    let header = r#"{"shakedown_history":1,"claim":"","workload":"","clock":"simulated"}"#;
    for model in SimulatedModel::ALL {
        let simulation = Simulation { operations: 2000, unknown_percent: 5.0, ..Simulation::new(model) };
        let header = serde_json::from_str(header).unwrap();
        let mut writer = HistoryWriter::new(File::create(&path).unwrap(), &header).unwrap();
        let mut pairing = Pairing::default();
        let written = simulate(&simulation, |mut event| {
            writer.append(&mut event)?;
            let written: Event = serde_json::from_str(&serde_json::to_string(&event)?)?;
            pairing.push(written).unwrap();
            std::io::Result::Ok(())
        });
        assert_eq!(written.unwrap().operations, 2000);
        writer.flush().unwrap();
        let expected = pairing.finish(None).operations;
        assert_eq!(read_history(&path).unwrap().0.operations, expected, "{model:?}");
        let mut reader = EventReader::open(&path, None).unwrap();
        assert_eq!(reader.read_history().unwrap().operations, expected, "{model:?}");
    }
}
