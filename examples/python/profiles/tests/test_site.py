import shutil

import pytest
from playwright.sync_api import sync_playwright
from profiles.proto.members import Member, MembersClient
from profiles.site import app, passwords
from stead.testing import http_scenario, start_host


def test_a_member_edits_under_her_own_name():
    ada = Member(name="ada", password_hash=passwords.hash("analytical"))
    web = http_scenario(app).with_secret("SESSION_KEY", "test")
    web.answering(MembersClient.get, lambda _: ada).answering(MembersClient.edit, lambda _: None)

    login = web.fetch("/login", form={"name": "ada", "password": "analytical"})
    cookie = login.headers["set-cookie"].partition(";")[0]
    saved = web.fetch("/members/ada", form={"about": "Poet"}, headers={"cookie": cookie})
    assert (saved.status, web.claims) == (303, {"sub": "ada"})


def press(page, button):
    """The status of the page that follows."""
    with page.expect_navigation() as navigation:
        page.get_by_role("button", name=button).click()
    return navigation.value.status


def enter(host, page, button, name, password):
    page.goto("/?utm_source=mail")
    page.get_by_label("Name").fill(name)
    page.get_by_label("Password").fill(password)
    status = press(page, button)
    if status == 200:
        # The host's clock stands still, so a cookie that was signed after a slow hash is from the future.
        host.advance(30)
        page.reload()
    return status


def upload(page, content):
    page.get_by_label("Photo").set_input_files({"name": "me.png", "mimeType": "image/png", "buffer": content})
    return press(page, "Save")


@pytest.mark.long
def test_two_members_use_the_site_in_chromium():
    with start_host(secrets={"SESSION_KEY": "a key for the test"}) as host, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=["--no-proxy-server"])
        ada, bob = browser.new_page(base_url=host.url), browser.new_page(base_url=host.url)
        for page in (ada, bob):
            page.set_default_timeout(120_000)

        assert enter(host, ada, "Sign up", "ada", "analytical") == 200
        assert ada.url == f"{host.url}/members/ada"
        assert [cookie["httpOnly"] for cookie in ada.context.cookies()] == [True]
        assert upload(ada, ada.screenshot(clip={"x": 0, "y": 0, "width": 40, "height": 30})) == 200
        ada.get_by_label("About you").fill("<b>Grüße</b>")
        assert press(ada, "Save") == 200
        assert upload(ada, b"\x89PNG" + bytes(3 << 20)) == 400

        assert enter(host, bob, "Sign up", "ada", "another one") == 409
        assert enter(host, bob, "Log in", "ada", "another one") == 401
        assert bob.request.post("/members/ada", form={"about": "Bob was here"}).status == 401
        assert enter(host, bob, "Sign up", "bob", "another one") == 200
        assert bob.request.post("/members/ada", form={"about": "Bob was here"}).status == 403
        assert host.fetch("/com.example.profiles.Members/Get", json={"name": "ada"}).status == 404
        bob.goto("/members/ada")
        assert bob.locator("main p").inner_text() == "<b>Grüße</b>"
        assert bob.get_by_role("img").evaluate("image => image.naturalWidth") == 40

        assert press(ada, "Log out") == 200
        assert ada.context.cookies() == []
        assert enter(host, ada, "Log in", "ada", "analytical") == 200
        assert ada.get_by_label("About you").input_value() == "<b>Grüße</b>"
