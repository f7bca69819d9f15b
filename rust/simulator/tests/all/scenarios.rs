//! Scenarios as JSON: what is accepted, and how errors name the field.

use flocktime_simulator::Scenario;

fn error(fields: &str) -> String {
    let json = format!(r#"{{"nodes": 4, "seconds": 9, {fields}}}"#);
    Scenario::from_json(&json).expect_err(fields)
}

/// A value beyond its limits is an error that begins with the path of the field.
#[test]
fn limits_name_the_field() {
    let fault = |members: &str, kind: &str| format!(r#""faults": [{{"members": {members}, "kind": {kind}}}]"#);
    for (fields, message) in [
        (r#""sample_every_s": 0.00001"#, "sample_every_s: must be from 0.001 to 100000, got 0.00001"),
        (r#""sample_every_s": 10"#, "sample_every_s: must be from 0.00009 to 9, got 10"),
        (r#""boot_within_s": -1"#, "boot_within_s"),
        (r#""clocks": {"ntp_sd_ms": -1}"#, "clocks.ntp_sd_ms"),
        (r#""network": {"faults": {"loss": 1.5}}"#, "network.faults.loss"),
        (r#""network": {"delay": {"jitter": {"base_us": -1}}}"#, "network.delay.jitter.base_us"),
        (r#""network": {"delay": {"matrix": {"regions": ["a"], "links": []}}}"#, "network.delay.matrix"),
        (r#""network": {"delay": {"matrix": {"regions": [], "links": []}}}"#, "network.delay.matrix"),
        (r#""gossip": {"fanout": 0}"#, "gossip.fanout"),
        (r#""gossip": {"tuning": {"slew_joined": 0.07}}"#, "gossip.tuning.slew_joined: must be from 0 to 0.06"),
        (r#""gossip": {"tuning": {"utc_max": 0.0011}}"#, "gossip.tuning.utc_max: must be from 0 to 0.001"),
        (r#""gossip": {"tuning": {"gain": -1}}"#, "gossip.tuning.gain"),
        (r#""gossip": {"tuning": [1, 1, 1, 1, 1, 1, 1, 1, 1]}"#, "gossip.tuning: must be an object"),
        (r#""network": {"faults": [1.5]}"#, "network.faults: must be an object"),
        (r#""traffic": {"messages_per_s": 1e6}"#, "traffic.messages_per_s"),
        (r#""churn": {"every_s": 0, "share": 0.1}"#, "churn.every_s"),
        (r#""partitions": [{"from_s": 5, "to_s": 4, "members": {"share": 0.5}}]"#, "partitions[0].to_s"),
        (&fault(r#"{"first": 5}"#, r#"{"drag": {}}"#), "faults[0].members"),
        (&fault(r#"{"list": [4]}"#, r#"{"drag": {}}"#), "faults[0].members"),
        (&fault(r#"{"last": 1}"#, r#"{"step": {"by_s": 1, "every_s": 0}}"#), "faults[0].kind.step.every_s"),
        (&fault(r#"{"last": 1}"#, r#""pause""#), "faults[0]: a pause"),
        (&fault(&format!(r#"{{"list": {:?}}}"#, [0; 1001]), r#""pause""#), "faults[0].members.list (length)"),
        (r#""synchronous": {"random_peers": 4}"#, "synchronous.random_peers: must be from 1 to 3, got 4"),
        (r#""synchronous": {"random_peers": 0}"#, "synchronous.random_peers"),
        (r#""synchronous": {"strides": [1, 2]}"#, "synchronous.strides: must be from 1 to 1, got 2"),
        (r#""synchronous": {"strides": [1, 1]}"#, "synchronous.strides: 1 is given twice"),
        (r#""synchronous": {"random_peers": 1}, "churn": {"every_s": 1, "share": 0.1}"#, "synchronous: cannot be"),
    ] {
        let error = error(fields);
        assert!(error.starts_with(message), "{fields}: {error}");
    }
    for (nodes, seconds, field) in [(0, 9.0, "nodes"), (20_001, 9.0, "nodes"), (4, 0.5, "seconds"), (4, 1e7, "seconds")]
    {
        let error = Scenario::from_json(&format!(r#"{{"nodes": {nodes}, "seconds": {seconds}}}"#)).expect_err(field);
        assert!(error.starts_with(field), "{error}");
    }
}

/// Unknown and missing fields, wrong types and invalid JSON are errors with line and column.
#[test]
fn errors_in_the_text_have_a_position() {
    for (json, part) in [
        (r#"{"nodes": 4, "seconds": 9, "nodez": 1}"#, "unknown field `nodez`"),
        (
            r#"{"nodes": 4, "seconds": 9, "faults": [{"members": {"last": 1}, "kind": {"drag": {"gate": 1}}}]}"#,
            "unknown field `gate`",
        ),
        (
            r#"{"nodes": 4, "seconds": 9, "faults": [{"members": {"last": 1}, "kind": {"lie": {}}}]}"#,
            "unknown variant `lie`",
        ),
        (r#"{"nodes": 4, "seconds": 9, "gossip": {"tuning": {"gein": 1}}}"#, "unknown field `gein`"),
        (r#"{"nodes": 4}"#, "missing field `seconds`"),
        (r#"{"nodes": -4, "seconds": 9}"#, "-4"),
        (r#"{"nodes": 4, "seconds": NaN}"#, "line 1"),
        ("", "line 1"),
    ] {
        let error = Scenario::from_json(json).expect_err(json);
        assert!(error.starts_with("not a scenario: ") && error.contains(part) && error.contains("line "), "{error}");
    }
}
