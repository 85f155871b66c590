//! The node's metrics as messages of OTLP. The registry shows its values only to its own encoders, so they are read
//! from its OpenMetrics text.

use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::metrics::v1::metric::Data;
use opentelemetry_proto::tonic::metrics::v1::{
    AggregationTemporality, Gauge, Histogram, HistogramDataPoint, Metric, NumberDataPoint, Sum,
    number_data_point,
};

use stead_common::trace::attribute;

/// A line with a value.
struct MetricSample<'a> {
    name: &'a str,
    attributes: Vec<KeyValue>,
    /// The upper bound, if the line is a bucket of a histogram.
    bound: Option<f64>,
    value: f64,
}

/// The counters have run from `since` to `now`, in nanoseconds since 1970.
pub fn read(text: &str, since: u64, now: u64) -> Vec<Metric> {
    let all = text.split("# HELP ").filter_map(|lines| metric(lines, since, now));
    all.filter(|metric| points(metric) > 0).collect()
}

pub fn points(metric: &Metric) -> usize {
    match &metric.data {
        Some(Data::Gauge(gauge)) => gauge.data_points.len(),
        Some(Data::Sum(sum)) => sum.data_points.len(),
        Some(Data::Histogram(histogram)) => histogram.data_points.len(),
        _ => 0,
    }
}

fn metric(text: &str, since: u64, now: u64) -> Option<Metric> {
    let mut lines = text.lines();
    let (name, description) = lines.next()?.split_once(' ')?;
    let (_, kind) = lines.next()?.rsplit_once(' ')?;
    let samples = lines.filter(|line| !line.starts_with('#')).filter_map(sample);
    let number = |sample: MetricSample<'_>| NumberDataPoint {
        attributes: sample.attributes,
        start_time_unix_nano: since,
        time_unix_nano: now,
        value: Some(number_data_point::Value::AsDouble(sample.value)),
        ..NumberDataPoint::default()
    };
    let aggregation_temporality = AggregationTemporality::Cumulative.into();
    let data = match kind {
        "gauge" => Data::Gauge(Gauge { data_points: samples.map(number).collect() }),
        "counter" => {
            let data_points = samples.map(number).collect();
            Data::Sum(Sum { data_points, aggregation_temporality, is_monotonic: true })
        }
        "histogram" => {
            let data_points = histograms(samples, since, now)?;
            Data::Histogram(Histogram { data_points, aggregation_temporality })
        }
        _ => return None,
    };
    let unit = match name.rsplit('_').next() {
        Some("seconds") => "s",
        Some("bytes") => "By",
        _ => "",
    };
    Some(Metric {
        name: name.into(),
        description: description.into(),
        unit: unit.into(),
        data: Some(data),
        ..Metric::default()
    })
}

/// Each histogram begins with its sum. In the text a bucket includes those below it, and in OTLP it does not.
fn histograms<'a>(
    samples: impl Iterator<Item = MetricSample<'a>>,
    since: u64,
    now: u64,
) -> Option<Vec<HistogramDataPoint>> {
    let mut points = Vec::new();
    for sample in samples {
        if sample.name.ends_with("_sum") {
            points.push(HistogramDataPoint {
                attributes: sample.attributes,
                start_time_unix_nano: since,
                time_unix_nano: now,
                sum: Some(sample.value),
                ..HistogramDataPoint::default()
            });
        } else if let Some(bound) = sample.bound {
            let (point, count) = (points.last_mut()?, sample.value as u64);
            point.bucket_counts.push(count.saturating_sub(point.count));
            point.count = count;
            point.explicit_bounds.extend(bound.is_finite().then_some(bound));
        }
    }
    Some(points)
}

/// The values of labels are names of services, methods and groups, which have no quotes.
fn sample(line: &str) -> Option<MetricSample<'_>> {
    let (series, value) = line.rsplit_once(' ')?;
    let (name, labels) = series.split_once('{').unwrap_or((series, ""));
    let (mut attributes, mut bound) = (Vec::new(), None);
    let mut parts = labels.split('"');
    while let Some((label, text)) = parts.next().zip(parts.next()) {
        match label.trim_matches([',', '=']) {
            "le" => bound = text.parse().ok(),
            label => attributes.push(attribute(label, Value::StringValue(text.into()))),
        }
    }
    Some(MetricSample { name, attributes, bound, value: value.parse().ok()? })
}
