//! Random histories of entities on a real host, beside a model of what must be there.
//!
//! The model does not know when the host purges or trims. It knows when the host may do so: a state that is gone sooner,
//! or that comes back as another one, fails the test.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use serde_json::json;

use super::{Of, Site, number};
use crate::client::Answer;
use crate::eventually::eventually;
use crate::releases::stores::StoreKind;
use crate::rng::Rng;

const GRACE: Duration = Duration::from_millis(300);
/// Event-sourced with views, a value with a view, and event-sourced with trimming.
const TYPES: [&str; 3] = ["Files", "Notes", "Traces"];
const KEPT_EVENTS: u64 = 4;
/// Steps go to the newest entities, so that each has a long history.
const ACTIVE: usize = 12;
/// A value entity keeps only so many states.
const POINTS_MAX: usize = 12;

/// A state that an entity had.
#[derive(Clone, Debug)]
struct Point {
    seq: u64,
    text: String,
    /// Just before the deletion that lets the host purge it.
    deleted: Option<Instant>,
    /// When the life before its own was deleted.
    life: Option<Instant>,
    /// It was told to expire, and would do so again.
    expires: bool,
}

#[derive(Clone, Debug, Default)]
struct Modelled {
    service: &'static str,
    id: String,
    /// None while it is deleted.
    text: Option<String>,
    points: Vec<Point>,
    /// It was told to expire, and may not have yet.
    is_expiring: bool,
    /// A restore or a fork has made its history other than the list of its events.
    has_jumped: bool,
    source: Option<usize>,
    was_deleted: bool,
    life: Option<Instant>,
}

impl Modelled {
    fn of(&self) -> Of<'_> {
        Of(self.service, &self.id)
    }

    fn end(&mut self, at: Instant) {
        self.points.iter_mut().for_each(|point| _ = point.deleted.get_or_insert(at));
        (self.text, self.was_deleted, self.life) = (None, true, Some(at));
    }

    /// The lives before the restored one are deleted again.
    fn return_to(&mut self, life: Option<Instant>, at: Instant) {
        let earlier = self.points.iter_mut().filter(|point| point.life < life);
        earlier.for_each(|point| _ = point.deleted.get_or_insert(at));
        (self.life, self.has_jumped) = (life, true);
    }

    fn may_lack(&self, point: &Point) -> bool {
        let newest = self.points.last().map_or(0, |it| it.seq);
        point.deleted.is_some_and(|at| at.elapsed() >= GRACE)
            || self.service == "Traces" && (self.has_jumped || point.seq + KEPT_EVENTS <= newest)
    }
}

struct Histories {
    site: Site,
    rng: Rng,
    entities: Vec<Modelled>,
    /// What was done, with the number of its entity. A failure prints it.
    trail: Vec<(usize, String)>,
    counts: BTreeMap<&'static str, usize>,
}

pub async fn run(kind: StoreKind, steps: usize, seed: u64) {
    let site = Site::start(kind, &[&format!("--purge-after={}ms", GRACE.as_millis())]).await;
    let (rng, counts) = (Rng::new(seed), BTreeMap::new());
    let mut all = Histories { site, rng, entities: Vec::new(), trail: Vec::new(), counts };
    for service in TYPES.repeat(3) {
        all.add(service);
    }
    for step in 1..=steps {
        all.step(step).await;
        if step % 80 == 0 {
            all.site.purges_pass().await;
            all.compare().await;
        }
        if step % 200 == 0 {
            all.site = all.site.kill_and_restart().await;
        }
    }
    all.site.purges_pass().await;
    for (index, entity) in all.entities.iter().enumerate() {
        if entity.text.is_none() && all.descendants(index).is_empty() {
            all.site.keeps_only(entity.of(), "").await;
        }
    }
    // Snapshots hide a missing event. The verification of this deploy does not, nor does the view that it builds again.
    all.site.stop_readers().await;
    all.compare().await;
    println!("{kind:?}: {:?}", all.counts);
}

impl Histories {
    fn add(&mut self, service: &'static str) -> usize {
        let id = format!("e{}", self.entities.len());
        self.entities.push(Modelled { service, id, ..Modelled::default() });
        self.entities.len() - 1
    }

    fn note(&mut self, index: usize, what: &'static str, detail: impl std::fmt::Debug) {
        *self.counts.entry(what).or_default() += 1;
        self.trail.push((index, format!("{what} {detail:?}")));
    }

    #[track_caller]
    fn check(&self, index: usize, holds: bool, what: impl std::fmt::Debug) {
        let is_related = |other: usize| other == index || self.descendants(other).contains(&index);
        if !holds {
            let trail = self.trail.iter().filter(|(other, _)| is_related(*other));
            let trail: Vec<_> = trail.map(|(other, done)| format!("e{other}: {done}")).collect();
            let (kind, entity) = (self.site.store.kind(), &self.entities[index]);
            panic!("{kind:?}: {what:?}\n{entity:?}\n{}", trail.join("\n"));
        }
    }

    /// A refusal must be for want of the state, and only if that may be gone.
    fn check_refusal(&self, index: usize, answer: &Answer, may_lack: bool) {
        let code = answer.json()["code"].clone();
        let is_plain = ["not_found", "out_of_range", "failed_precondition"].map(|it| code == it);
        self.check(index, may_lack && is_plain.contains(&true), answer.text());
    }

    async fn step(&mut self, step: usize) {
        let newest = self.entities.len() - 1;
        let index = newest - self.rng.below(ACTIVE.min(newest + 1) as u64) as usize;
        let (choice, pick) = (self.rng.below(100), self.rng.number() as usize);
        if self.entities[index].is_expiring {
            self.entities[index].is_expiring = self.site.exists(self.entities[index].of()).await;
            return;
        }
        let entity = self.entities[index].clone();
        let point =
            entity.points.get(pick % entity.points.len().max(1)).filter(|it| !it.expires).cloned();
        match (choice, entity.text.is_some(), point) {
            (0..6, true, _) => self.delete(index, None).await,
            (6..12, true, _) => self.delete(index, Some(format!("{step}z;"))).await,
            (12..15, true, _) => self.expire(index).await,
            (0..35, false, _) | (15, true, _) => self.undelete(index).await,
            (35..47, _, Some(point)) => self.restore(index, point).await,
            (47..52, _, Some(point)) => self.fork(index, point).await,
            (52..54, ..) => self.erase(index, pick.is_multiple_of(2)).await,
            (54..62, ..) => _ = self.site.act(entity.of(), "passivate", json!({})).await,
            _ => self.write(index, step, 1 + pick % 5).await,
        }
        self.compare_state(index).await;
    }

    /// Records the state that the entity has now.
    async fn arrive(&mut self, index: usize, text: String) {
        let facts = self.site.admin.get(&self.entities[index].of().path("")).await;
        self.check(index, facts.status == 200, facts.text());
        let seq = number(&facts.json()["seq"]);
        self.trail.push((index, format!("  is at {seq}")));
        let entity = &mut self.entities[index];
        entity.points.push(Point {
            seq,
            text: text.clone(),
            deleted: None,
            life: entity.life,
            expires: false,
        });
        entity.points.drain(..entity.points.len().saturating_sub(POINTS_MAX));
        entity.text = Some(text);
    }

    async fn write(&mut self, index: usize, step: usize, events: usize) {
        let entity = self.entities[index].clone();
        let events = if entity.service == "Notes" { 1 } else { events };
        let texts: Vec<_> = ('a'..).take(events).map(|it| format!("{step}{it};")).collect();
        self.note(index, "write", &texts);
        let steps: Vec<_> = texts.iter().map(|it| format!("emit:{it}")).collect();
        let steps: Vec<_> = steps.iter().map(String::as_str).collect();
        let answer = self.site.call(entity.of(), "Run", &steps).await;
        self.check(index, answer.status == 200, answer.text());
        self.arrive(index, entity.text.clone().unwrap_or_default() + &texts.concat()).await;
        let points = &mut self.entities[index].points;
        if points.last().is_some_and(|it| it.seq == events as u64) {
            // Its numbers have begun again, so nothing of it was left.
            points.drain(..points.len() - 1);
            self.check(index, entity.points.iter().all(|it| entity.may_lack(it)), "it was removed");
            self.note(index, "begin at 1", ());
        }
    }

    /// By an operator, or by a command with a last event.
    async fn delete(&mut self, index: usize, farewell: Option<String>) {
        self.note(index, "delete", &farewell);
        let (entity, at) = (self.entities[index].clone(), Instant::now());
        let answer = match farewell {
            None => self.site.delete(entity.of()).await,
            Some(_) if entity.service == "Notes" => {
                self.site.call(entity.of(), "Run", &["delete"]).await
            }
            Some(farewell) => {
                let last = entity.points.last().expect("a state");
                let (seq, text) = (last.seq + 1, format!("{}{farewell}", last.text));
                self.entities[index].points.push(Point {
                    seq,
                    text,
                    deleted: None,
                    ..last.clone()
                });
                self.site.call(entity.of(), "Run", &[&format!("emit:{farewell}"), "delete"]).await
            }
        };
        self.check(index, answer.status == 200, answer.text());
        self.entities[index].end(at);
    }

    async fn expire(&mut self, index: usize) {
        self.note(index, "expire", ());
        let at = Instant::now();
        self.site.run(self.entities[index].of(), &["expire:1"]).await;
        self.entities[index].end(at);
        self.entities[index].is_expiring = true;
        self.entities[index].points.last_mut().expect("a state").expires = true;
    }

    async fn undelete(&mut self, index: usize) {
        let (entity, at) = (self.entities[index].clone(), Instant::now());
        let answer = self.site.act(entity.of(), "restore", json!({})).await;
        let last = entity.points.last().filter(|_| entity.text.is_none());
        if answer.status != 200 {
            self.note(index, "undelete refused", answer.text());
            return self.check_refusal(index, &answer, last.is_none_or(|it| entity.may_lack(it)));
        }
        self.note(index, "undelete", ());
        self.check(index, last.is_some(), "there was nothing to bring back");
        self.entities[index].return_to(last.and_then(|it| it.life), at);
        self.arrive(index, last.map(|it| it.text.clone()).unwrap_or_default()).await;
    }

    async fn restore(&mut self, index: usize, point: Point) {
        let (entity, at) = (self.entities[index].clone(), Instant::now());
        let answer = self.site.act(entity.of(), "restore", json!({"at": point.seq})).await;
        if answer.status != 200 {
            self.note(index, "restore refused", (point.seq, answer.text()));
            let is_newest =
                entity.text.is_some() && entity.points.last().is_some_and(|it| it.seq == point.seq);
            return self.check_refusal(index, &answer, is_newest || entity.may_lack(&point));
        }
        self.note(index, "restore", point.seq);
        self.entities[index].return_to(point.life, at);
        self.arrive(index, point.text).await;
    }

    async fn fork(&mut self, index: usize, point: Point) {
        let (entity, id) = (self.entities[index].clone(), format!("e{}", self.entities.len()));
        // A trim that has begun refuses every fork, but must end soon.
        let answer = eventually("the trim ends", async || {
            let body = json!({"newId": id, "at": point.seq});
            let answer = self.site.act(entity.of(), "fork", body).await;
            if answer.text().contains("are being trimmed") {
                Err(answer.text())
            } else {
                Ok(answer)
            }
        })
        .await;
        if answer.status != 200 {
            self.note(index, "fork refused", (point.seq, answer.text()));
            // Its history may include that of a source which is deleted.
            let is_doomed = point.deleted.is_some() || self.has_deleted_source(index);
            return self.check_refusal(index, &answer, is_doomed || entity.may_lack(&point));
        }
        self.note(index, "fork", (point.seq, id));
        self.check(index, entity.text.is_some(), "a deleted entity was forked");
        let fork = self.add(entity.service);
        (self.entities[fork].source, self.entities[fork].has_jumped) = (Some(index), true);
        self.arrive(fork, point.text).await;
    }

    fn has_deleted_source(&self, index: usize) -> bool {
        let source = self.entities[index].source;
        source.is_some_and(|it| self.entities[it].was_deleted || self.has_deleted_source(it))
    }

    fn descendants(&self, index: usize) -> BTreeSet<usize> {
        let forks = (0..self.entities.len()).filter(|it| self.entities[*it].source == Some(index));
        forks.flat_map(|fork| self.descendants(fork).into_iter().chain([fork])).collect()
    }

    async fn erase(&mut self, index: usize, is_by_command: bool) {
        self.note(index, "erase", is_by_command);
        // A fork that was deleted is one no more once it is purged.
        let (entity, possible) = (self.entities[index].clone(), self.descendants(index));
        let is_certain = |it: &&usize| {
            self.entities[**it].source == Some(index) && !self.entities[**it].was_deleted
        };
        let certain: BTreeSet<usize> = possible.iter().filter(is_certain).copied().collect();
        let mut erased = BTreeSet::from([index]);
        if is_by_command {
            let answer = self.site.call(entity.of(), "Run", &["erase"]).await;
            if answer.status != 200 {
                return self.check_refusal(index, &answer, !possible.is_empty());
            }
        } else {
            let report = self.site.act(entity.of(), "erase", json!({"withForks": true})).await;
            self.check(index, report.status == 200, report.text());
            for it in report.json()["entities"].as_array().expect("a list") {
                erased.extend(self.entities.iter().position(|known| it["id"] == known.id));
            }
        }
        let is_allowed = erased.iter().all(|it| *it == index || possible.contains(it));
        self.check(index, is_allowed && certain.is_subset(&erased), ("it erased", &erased));
        for index in erased {
            let Modelled { service, id, source, .. } = self.entities[index].clone();
            self.entities[index] =
                Modelled { service, id, source, was_deleted: true, ..Modelled::default() };
            let left = self.site.stored_text(self.entities[index].of()).await;
            self.check(index, left.is_empty(), ("an erasure has left", left));
        }
    }

    async fn compare_state(&self, index: usize) {
        let entity = &self.entities[index];
        if !entity.is_expiring {
            let answer = self.site.call(entity.of(), "Run", &[]).await;
            let state = (answer.status == 200).then(|| super::text(&answer.json()));
            let wanted = entity.text.clone().unwrap_or_default();
            self.check(index, state == Some(wanted), answer.text());
            let exists = self.site.exists(entity.of()).await;
            self.check(index, exists == entity.text.is_some(), ("it exists", exists));
        }
    }

    /// Compares every state as it is loaded from the store, every row, and the lists.
    async fn compare(&mut self) {
        let mut existing = BTreeSet::new();
        for index in 0..self.entities.len() {
            if std::mem::take(&mut self.entities[index].is_expiring) {
                self.site.is_deleted_soon(self.entities[index].of()).await;
            }
            let entity = &self.entities[index];
            self.site.act(entity.of(), "passivate", json!({})).await;
            self.compare_state(index).await;
            let view = match entity.service {
                "Files" => Some("FileView"),
                "Notes" => Some("NoteView"),
                _ => None,
            };
            if let Some(view) = view {
                self.site.row_becomes(Of(view, &entity.id), entity.text.as_deref()).await;
            }
            existing.extend(entity.text.as_ref().map(|_| entity.id.clone()));
        }
        let list = self.site.admin.get("/v1/entities?pageSize=1000").await.ok();
        let listed = list["entities"].as_array().expect("a list").iter();
        let listed = listed.filter(|it| number(&it["seq"]) > 0);
        let listed = listed.filter_map(|it| Some(it["id"].as_str()?.to_owned()));
        assert_eq!(listed.collect::<BTreeSet<_>>(), existing, "{:?}", self.site.store.kind());
    }
}
