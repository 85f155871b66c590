"""Compiles extension modules for WebAssembly from their source packages."""
