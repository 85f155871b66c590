"""What an operating system would give the interpreter. These modules run in the component.

`importlib.metadata` has versions, requirements and entry points, but no lists of files. `subprocess`, `threading` and
`concurrent.interpreters` can be imported, and locks work. The codecs for bz2 and Windows are missing.
"""

#: Where a function sees the standard library, the SDK, the first folder of installed packages, and the time zones. The
#: folder of the project is `/`.
LIBRARY, SDK, PACKAGES, ZONES = "/python", "/0/stead", "/site-packages", "/usr/share/zoneinfo"

#: By a module of the standard library or of an installed package: the module of this package that runs before it, and whose
#: `adjust` gets it afterwards.
ADJUSTED = {
    "anyio._backends._asyncio": "frameworks",
    "argon2._utils": "argon2",
    "asyncio": "events",
    "bz2": "bzip2",
    "concurrent.futures.process": "processes",
    "concurrent.futures.thread": "processes",
    "concurrent.interpreters": "interpreters",
    "hashlib": "hashes",
    "locale": "locales",
    "multiprocessing.pool": "processes",
    "multiprocessing.process": "processes",
    "multiprocessing.synchronize": "semaphores",
    "queue": "processes",
    "socket": "sockets",
    "ssl": "tls",
    "starlette.responses": "frameworks",
    "subprocess": "processes",
    "tempfile": "spools",
    "threading": "processes",
    "urllib.request": "urls",
}
#: By an extension module of an installed package: the module of this package that takes its place.
REPLACED = {"_argon2_cffi_bindings._ffi": "argon2", "bcrypt._bcrypt": "bcrypt"}

#: The build hands over files in parts of this size, so that no copy of a large one is ever made.
PART_BYTES = 1 << 18

#: How a component holds a file: as it is, compressed, as compressed bytecode, or as the object that an import has read.
PLAIN, COMPRESSED, BYTECODE, HELD = range(4)
#: Why it has only the name of a file.
IMPORTED, CONSUMED, EXCLUDED, NO_ROOM = range(4, 8)

#: One of the above, the size of the file, and where its bytes begin and end in the archive.
Entry = tuple[int, int, int, int]
