//! Readings arrive from a broker. A sensor that gets too hot responds with an alert, which the host publishes.

mod api {
    stead_sdk::include_proto!("com.example.readings");
}

use api::{Alert, Reading, Sensor, SensorId, Sensors};
use stead_sdk::{Context, Outcome, Value, reject};

const HOT_CELSIUS: f64 = 80.0;
/// Lower, so that a sensor which wavers around the limit raises one alert.
const COOL_CELSIUS: f64 = 70.0;

impl Value for Sensor {
    type State = Self;
}

impl Sensors for Sensor {
    fn record(&self, ctx: &mut Context<Self>, reading: Reading) -> Outcome<Self, Alert> {
        let Reading { sensor, celsius } = reading;
        if !(-273.15..10_000.0).contains(&celsius) {
            reject!(InvalidArgument, "{celsius} °C is no temperature; check the sensor");
        }
        let is_hot = celsius >= if self.is_hot { COOL_CELSIUS } else { HOT_CELSIUS };
        ctx.update(Sensor { celsius, readings: self.readings + 1, is_hot });
        // An empty response is not published.
        ctx.reply(if is_hot && !self.is_hot { Alert { sensor, celsius } } else { Alert::default() })
    }

    fn get(&self, ctx: &mut Context<Self>, _: SensorId) -> Outcome<Self, Sensor> {
        ctx.reply(*self)
    }
}

stead_sdk::export! {
    value Sensor: Sensors, journal = "sensor";
}

#[cfg(test)]
mod tests {
    use stead_sdk::Code;
    use stead_sdk::testing::ValueScenario;

    use super::*;

    fn reading(celsius: f64) -> Reading {
        Reading { sensor: "oven".into(), celsius }
    }

    #[test]
    fn a_sensor_alerts_once_until_it_has_cooled_down() {
        let alert = |celsius| Alert { sensor: "oven".into(), celsius };
        let mut scenario = ValueScenario::<Sensor>::new("oven");
        for (celsius, response) in [
            (79.0, Alert::default()),
            (81.0, alert(81.0)),
            (75.0, Alert::default()),
            (85.0, Alert::default()),
            (60.0, Alert::default()),
            (80.0, alert(80.0)),
        ] {
            scenario = scenario.when(Sensor::record, reading(celsius)).then_reply(response).and();
        }
        scenario.when(Sensor::record, reading(f64::NAN)).then_rejected(Code::InvalidArgument);
    }
}
