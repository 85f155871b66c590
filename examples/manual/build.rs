fn main() -> Result<(), stead_build::Error> {
    let files = [
        "tickets/booking.proto",
        "tickets/follower.proto",
        "tickets/foyer.proto",
        "tickets/listing.proto",
        "tickets/office.proto",
        "tickets/reminder.proto",
        "tickets/review.proto",
        "tickets/show.proto",
        "tickets/stored.proto",
        "tickets/till.proto",
        "tickets/user.proto",
        "tickets/wallet.proto",
    ];
    stead_build::compile(&files, &["proto"])
}
