//! Checks that each history of heard peers leads to the expected `Hold`.

use super::Hold::{Cut, Minority};
use super::*;

const NEAR: f64 = 1e6;
const BEYOND_NEAR: f64 = 20e6;
const FAR: f64 = 5e9;

/// A test case: `(name, history, distance_ns, expected_hold)`. Each entry of the history is an observation and the number of
/// rounds for which it is repeated.
type Case<'a> = (&'a str, &'a [(Heard, u32)], f64, Option<Hold>);

/// Returns a round with `members` members on separate hosts, all with correct OS clocks. No partner is silent, as if service
/// discovery had removed the members that have left.
fn hears(members: usize) -> Heard {
    Heard { hosts: members, members, has_lost_partners: false, are_many_silent: false, joined: true, os_spread_ns: 1e6 }
}

#[test]
fn each_history_leads_to_its_hold() {
    let six = hears(6);
    let three = hears(3);
    let lost = Heard { has_lost_partners: true, are_many_silent: true, ..three };
    let silent = Heard { are_many_silent: true, ..six };
    let scattered = Heard { os_spread_ns: 3e6, ..six };
    let joining = Heard { joined: false, ..six };
    let fewer_hosts = Heard { hosts: 3, ..six };

    #[rustfmt::skip]
    let cases: &[Case<'_>] = &[
        ("nothing changes",                    &[(six, 2000)],                                    FAR,         None),
        ("a third leaves",                     &[(six, 2000), (hears(4), 1)],                     FAR,         None),
        ("half of the members leave",          &[(six, 2000), (three, 1)],                        NEAR,        Some(Cut)),
        ("half of the hosts leave",            &[(six, 2000), (fewer_hosts, 1)],                  NEAR,        Some(Cut)),
        ("the last round of a hold",           &[(six, 2000), (lost, 900)],                       NEAR,        Some(Cut)),
        ("the round after a hold",             &[(six, 2000), (lost, 901)],                       NEAR,        None),
        ("a far reference after a hold",       &[(six, 2000), (lost, 901)],                       -FAR,        Some(Minority)),
        ("a far reference after a day",        &[(six, 2000), (lost, 86_401)],                    FAR,         None),
        ("the peers return",                   &[(six, 2000), (lost, 100), (six, 1)],             FAR,         None),
        ("lost partners are replaced",         &[(six, 2000), (lost, 10), (silent, 100)],         NEAR,        Some(Cut)),
        ("spare addresses never answered",     &[(silent, 2000)],                                 FAR,         None),
        ("a new member of a rolling update",   &[(six, 100), (three, 1)],                         FAR,         None),
        ("an old member of a short scale-out", &[(three, 2000), (six, 40), (three, 1)],           FAR,         None),
        ("a long blue-green overlap",          &[(six, 120), (three, 8000)],                      FAR,         Some(Minority)),
        ("the smaller size becomes usual",     &[(six, 120), (three, 9000)],                      FAR,         None),
        ("a large flock after two minutes",    &[(hears(16), 120), (hears(8), 1)],                FAR,         Some(Cut)),
        ("a young flock holds for its age",    &[(six, 60), (lost, 60)],                          NEAR,        Some(Cut)),
        ("a young flock holds no longer",      &[(six, 60), (lost, 61)],                          NEAR,        None),
        ("its reference is not near",          &[(six, 60), (lost, 900)],                         BEYOND_NEAR, Some(Cut)),
        ("its OS clocks were apart",           &[(scattered, 60), (lost, 900)],                   NEAR,        Some(Cut)),
        ("the age counts from joining",        &[(joining, 500), (six, 60), (lost, 61)],          NEAR,        None),
        ("the age counts from the last cut",   &[(six, 2000), (lost, 10), (six, 60), (lost, 61)], NEAR,        None),
    ];
    for &(name, history, distance_ns, expected) in cases {
        let mut partition = Partition::default();
        for &(heard, rounds) in history {
            for _ in 0..rounds {
                partition.update(heard);
            }
        }
        assert_eq!(partition.hold(distance_ns), expected, "{name}");
    }
}
