//! A ticket shop with the samples of the manual. `examples/typescript/manual` and
//! `examples/python/manual` are the same in those languages.

mod api {
    stead_sdk::include_proto!("tickets");
}
mod booking;
mod follower;
mod foyer;
mod listing;
mod office;
mod reminder;
mod review;
mod show;
mod site;
mod till;
mod user;
mod wallet;

use api::{Balance, Bookings, BoxOffice, Closings, Followers, Letter, ListingsRows};
use api::{Mail, Names, Owner, Profile, Reminders, Reviews, Rewards, Shows, Tills, Users, Wallets};
use booking::Booking;
use follower::Follower;
use listing::{Rewarder, Table};
use office::{Clerk, Mailer};
use review::Review;
use show::Show;
use site::Site;

// sample: export
stead_sdk::export! {
    Show: Shows, journal = "show";
    value Balance: Wallets, journal = "wallet";
    // sample: end
    value Letter: Reminders, journal = "reminder";
    value Closings: Tills, journal = "till";
    value Profile: Users, journal = "user";
    value Owner: Names, journal = "name";
    value api::Remark: api::Foyers, journal = "foyer";
    workflow Follower: Followers, journal = "follower";
    action Mailer: Mail;
    action Rewarder: Rewards;
    http Site, prefix = "/site";
    // sample: export
    replicated Review: Reviews, journal = "review";
    workflow Booking: Bookings, journal = "booking";
    action Clerk: BoxOffice;
    view Table: ListingsRows, journal = "show";
}
// sample: end

#[cfg(test)]
mod tests;
