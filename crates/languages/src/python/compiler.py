"""Replaces the source in a file with its bytecode, again and again. It needs Python 3.7, and only built-in modules.

The file begins with a line such as `cpython-311.opt-1`. The result is a `.pyc` file without its flags, time and length.
"""

import marshal
import posix
import sys
import time


def compile_file(path: str) -> None:
    with open(path, "rb") as request:
        tag, _, level = request.readline().decode().strip().partition(".opt-")
        source = request.read()
    if tag != sys.implementation.cache_tag or sys.hexversion < 0x03070000:
        raise ValueError(tag)
    # An import replaces the name with the path of the source.
    code = compile(source, "<module source>", "exec", dont_inherit=True, optimize=int(level or 0))
    with open(path, "wb") as result:
        result.write(sys.modules["_frozen_importlib_external"].MAGIC_NUMBER + marshal.dumps(code))


# The program has to compile a module with warnings itself, so that it reports them.
__import__("_warnings").filters.insert(0, ("error", None, Warning, None, 0))
# The first call creates the types of the syntax tree, which each child would do again.
compile("", "", "exec")
posix.write(1, b"started\n")
while True:
    # The bytes of `marshal` depend on which strings are in use, so each module begins in the same state.
    if posix.fork() == 0:
        try:
            compile_file(sys.argv[1])
            posix._exit(0)
        finally:
            posix._exit(1)
    posix.write(1, b"rejected\n" if posix.wait()[1] else b"compiled\n")
    # Time passes only when the next source is there.
    time.sleep(1)
