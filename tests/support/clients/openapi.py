"""Generates a client from the host's OpenAPI document, and calls the cart with it."""

import importlib
import json
import subprocess
import sys
import urllib.request
from pathlib import Path

from openapi_spec_validator import validate

url, folder = sys.argv[1], Path(sys.argv[2])

with urllib.request.urlopen(f"{url}/openapi.json") as answer:
    document = json.load(answer)
validate(document)

described, settings = folder / "openapi.json", folder / "settings.json"
described.write_text(json.dumps(document))
settings.write_text(json.dumps({"post_hooks": []}))
generator = [Path(sys.executable).parent / "openapi-python-client", "generate", "--meta", "none", "--fail-on-warning"]
generator += ["--path", described, "--config", settings, "--output-path", folder / "shop"]
subprocess.run(generator, check=True, stdout=subprocess.DEVNULL)

sys.path.insert(0, str(folder))
api, models = importlib.import_module("shop.api.shopping_cart"), importlib.import_module("shop.models")


def method(name):
    return importlib.import_module(f"{api.__name__}.shopping_cart_{name}")


client = importlib.import_module("shop").Client(base_url=url)
item = models.AddLineItem(product_id="kettle", name="Kettle", quantity=2)
for _ in range(2):
    method("add_item").sync(client=client, user_id="open/api", body=item, idempotency_key="one")
method("add_item_rpc").sync(client=client, body=models.AddLineItem("open/api", "cup", "Cup", 1))

cart = method("get_cart").sync(client=client, user_id="open/api")
assert [(line.product_id, line.quantity) for line in cart.items] == [("cup", 1), ("kettle", 2)], cart
lines = method("get_cart_2").sync(client=client, user_id="open/api")
assert lines == cart.items, lines

refused = method("add_item").sync(client=client, user_id="open/api", body=models.AddLineItem(quantity=-1))
assert isinstance(refused, models.Error) and refused.code == "invalid_argument", refused
print("ok")
