"""Compiles a component with plain wasmtime, with the settings that Stead has for a module with guard regions."""

import sys
from pathlib import Path

from wasmtime import Config, Engine
from wasmtime.component import Component

config = Config()
config.cranelift_opt_level = "speed"
config.cranelift_nan_canonicalization = True
config.epoch_interruption = True
config.memory_may_move = False
config.native_unwind_info = False
Component(Engine(config), Path(sys.argv[1]).read_bytes())
