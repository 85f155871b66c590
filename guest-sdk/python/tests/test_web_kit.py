"""The forms that the test kit sends, and its view of a hand-over."""

import email
import io
from typing import Any
from urllib.parse import urlencode

import pytest
from stead import Call, StreamedCall, wsgi
from stead.testing import http_scenario


def mirror(environ: Any, start_response: Any) -> list[bytes]:
    start_response("200 OK", [])
    return [f"content-type: {environ['CONTENT_TYPE']}\r\n\r\n".encode(), environ["wsgi.input"].read()]


def test_pairs_repeat_a_field() -> None:
    assert http_scenario(mirror).fetch("/", form=[("tag", "a"), ("tag", "b c")]).body.endswith(b"\ntag=a&tag=b+c")


def test_an_upload_arrives_beside_the_fields() -> None:
    files = {"photo": ("ada.png", b"\xff\r\n", "image/png")}
    response = http_scenario(mirror).fetch("/", form={"title": "Ada"}, files=files)
    _, title, photo = email.message_from_bytes(response.body).walk()
    assert title.get_payload() == "Ada"
    assert (photo.get_filename(), photo.get_payload(decode=True), photo.get_content_type()) == files["photo"]


@pytest.mark.parametrize("value", [[1, 2], io.BytesIO(b"x"), (io.BytesIO(b"x"), "ada.png")])
def test_a_list_or_a_file_in_a_form_is_sent_as_text_with_a_warning(capsys, value: Any) -> None:
    form = {"photo": value}
    assert http_scenario(mirror).fetch("/", form=form).body.endswith(urlencode(form).encode())
    assert "pass an upload as files=" in capsys.readouterr().err


def test_an_upload_in_another_shape_is_refused() -> None:
    sending: Any = {"files": {"photo": (io.BytesIO(b"x"), "ada.png")}}
    with pytest.raises(TypeError, match="pass an upload as files="):
        http_scenario(mirror).fetch("/", **sending)


@pytest.mark.parametrize("status", ["200 OK", "204 No Content", "403 Forbidden"])
def test_only_the_status_200_hands_a_client_over(status: str) -> None:
    join: StreamedCall[None] = StreamedCall(Call("test.Rooms", "Join", None, None))

    def door(environ: Any, start_response: Any) -> list[bytes]:
        start_response(status, list(wsgi.context().hand_over({"sub": "ada"}, join).items()))
        return []

    web = http_scenario(door)
    assert web.handed_over(web.fetch("/"), {"sub": "ada"}, join) == (status == "200 OK")
