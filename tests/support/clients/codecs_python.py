"""codecs_python.py FOLDER: decodes and encodes each line of FOLDER/cases with the Python SDK. Prints for each the
result and the canonical encoding."""

import importlib
import sys
from pathlib import Path

from stead import decode, encode
from stead._canonical import canonical
from stead.build.generate import Generator

folder = Path(sys.argv[1])
Generator((folder / "descriptors").read_bytes()).write(folder / "generated")
sys.path.insert(0, str(folder))
thing = importlib.import_module("generated.every").Thing
for line in (folder / "cases").read_text().split("\n"):
    data = bytes.fromhex(line)
    print(encode(decode(thing, data)).hex(), canonical(thing, data).hex(), sep=",")
