import asyncio
import math
from datetime import timedelta

import pytest
from anomalies import Device, Gateway
from anomalies.proto.anomalies.devices import Batch, DeviceId, DevicesClient, GatewaysClient, Reading, Summary, Verdict
from stead import Code
from stead.testing import scenario, start_host

USUAL = [20.0, 21.0] * 10


def anomalies(device, values):
    return [
        value for value in values if device.when(Device.record, Reading(device_id="d", value=value)).reply.is_anomaly
    ]


def alerts(device):
    return [alert.text for alert in device.when(Device.get_profile, DeviceId()).reply.alerts]


def test_each_device_has_its_own_normal():
    fridge, oven = scenario(Device, "fridge"), scenario(Device, "oven")
    assert anomalies(fridge, [4.0, 5.0] * 10 + [4.5, 200.0]) == [200.0]
    assert anomalies(oven, [190.0, 210.0] * 10 + [200.0, 4.5]) == [4.5]


def test_an_anomaly_does_not_hide_the_next_one():
    pump = scenario(Device, "pump")
    assert anomalies(pump, [*USUAL, 900.0, 20.0, 30.0]) == [900.0, 30.0]
    assert alerts(pump) == ["900 is far from the usual 20.5", "30 is far from the usual 20.5"]


def test_a_lasting_change_alerts_once_and_becomes_normal():
    pump = scenario(Device, "pump")
    assert len(anomalies(pump, USUAL + [50.0, 51.0] * 20)) == 10
    assert len(alerts(pump)) == 1
    assert anomalies(pump, [20.0]) == [20.0]


def test_a_slow_drift_is_no_anomaly():
    assert anomalies(scenario(Device, "pump"), [value + step / 50 for step, value in enumerate(USUAL * 15)]) == []


@pytest.mark.parametrize("value", [math.nan, math.inf, -1e200])
def test_a_value_that_would_spoil_the_statistics_is_rejected(value):
    scenario(Device, "pump").when(Device.record, Reading(device_id="d", value=value)).then_rejected(
        Code.INVALID_ARGUMENT
    )


def test_each_reading_postpones_the_alert_about_silence():
    pump = scenario(Device, "pump")
    for _ in range(2):
        pump.when(Device.record, Reading(device_id="d", value=1)).advance(timedelta(minutes=9))
    assert alerts(pump) == []
    assert alerts(pump.advance(timedelta(hours=1))) == ["no reading for 0:10:00"]


def test_the_devices_of_a_batch_do_not_wait_for_each_other():
    recorded = []

    async def record(reading):
        await asyncio.sleep(1)
        recorded.append(reading.value)
        return Verdict(is_anomaly=reading.value > 2)

    gateway = scenario(Gateway).answering(DevicesClient.record, record)
    readings = [Reading(device_id=device, value=value) for device, value in [("a", 1), ("a", 2), ("b", 3)]]
    gateway.when(Gateway.upload, Batch(readings=readings)).then_reply(Summary(anomalous=["b"]))
    assert (recorded, gateway.elapsed) == ([1, 3, 2], timedelta(seconds=2))


@pytest.mark.long
def test_a_host_counts_a_repeated_batch_once_and_alerts_about_silence():
    with start_host() as host:
        readings = [Reading(device_id=device, value=value) for value in USUAL for device in ("fan", "pump")]
        upload = GatewaysClient.upload(Batch(readings=[*readings, Reading(device_id="pump", value=900)]))
        for _ in range(2):
            assert host.call(upload.with_idempotency_key("batch")) == Summary(anomalous=["pump"])
        began = host.now
        host.advance(timedelta(hours=1))
        profile = host.call(DevicesClient.get_profile(DeviceId(device_id="pump")))
    assert profile.readings == len(USUAL)
    assert [(alert.at - began, alert.text) for alert in profile.alerts] == [
        (timedelta(0), "900 is far from the usual 20.5"),
        (timedelta(minutes=10), "no reading for 0:10:00"),
    ]
