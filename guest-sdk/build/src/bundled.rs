//! The .proto files that a guest can import without a copy.

use protox::Error;
use protox::file::{File, FileResolver};

/// A file that only guests use, and the host does not.
macro_rules! import {
    ($name:literal) => {
        ($name, include_str!(concat!("../imports/", $name)))
    };
}

pub const FILES: &[(&str, &str)] = &[
    ("stead/deleted.proto", include_str!("../proto/stead/deleted.proto")),
    ("stead/options.proto", include_str!("../proto/stead/options.proto")),
    ("stead/stream/v1/stream.proto", include_str!("../proto/stead/stream/v1/stream.proto")),
    ("stead/workflow/v1/workflow.proto", include_str!("../proto/stead/workflow/v1/workflow.proto")),
    ("google/api/annotations.proto", include_str!("../proto/google/api/annotations.proto")),
    ("google/api/http.proto", include_str!("../proto/google/api/http.proto")),
    ("google/api/httpbody.proto", include_str!("../proto/google/api/httpbody.proto")),
    ("cloudstate/entity_key.proto", include_str!("../proto/cloudstate/entity_key.proto")),
    ("cloudstate/eventing.proto", include_str!("../proto/cloudstate/eventing.proto")),
    (
        "cloudstate/legacy_entity_key.proto",
        include_str!("../proto/cloudstate/legacy_entity_key.proto"),
    ),
    import!("google/api/client.proto"),
    import!("google/api/field_behavior.proto"),
    import!("google/api/field_info.proto"),
    import!("google/api/launch_stage.proto"),
    import!("google/api/resource.proto"),
    import!("google/api/routing.proto"),
    import!("google/api/visibility.proto"),
    import!("google/longrunning/operations.proto"),
    import!("google/rpc/code.proto"),
    import!("google/rpc/error_details.proto"),
    import!("google/rpc/http.proto"),
    import!("google/rpc/status.proto"),
    import!("google/type/calendar_period.proto"),
    import!("google/type/color.proto"),
    import!("google/type/date.proto"),
    import!("google/type/datetime.proto"),
    import!("google/type/dayofweek.proto"),
    import!("google/type/decimal.proto"),
    import!("google/type/expr.proto"),
    import!("google/type/fraction.proto"),
    import!("google/type/interval.proto"),
    import!("google/type/latlng.proto"),
    import!("google/type/localized_text.proto"),
    import!("google/type/money.proto"),
    import!("google/type/month.proto"),
    import!("google/type/phone_number.proto"),
    import!("google/type/postal_address.proto"),
    import!("google/type/quaternion.proto"),
    import!("google/type/timeofday.proto"),
];

pub struct Bundled;

impl FileResolver for Bundled {
    fn open_file(&self, name: &str) -> Result<File, Error> {
        match FILES.iter().find(|file| file.0 == name) {
            Some((name, source)) => File::from_source(name, source),
            None => Err(Error::file_not_found(name)),
        }
    }
}
