# Runs inside a Python process whose run has ended, and prints the stacks of all its threads.
import os
import sys

for thread, innermost in sys._current_frames().items():
    frames = [innermost]
    while frames[-1].f_back is not None:
        frames.append(frames[-1].f_back)
    if innermost is sys._getframe():
        # These are this script and the `exec` that runs it.
        del frames[:2]
    text = f"Thread {thread:#018x}\n"
    for frame in frames:
        text += f'  File "{frame.f_code.co_filename}", line {frame.f_lineno} in {frame.f_code.co_name}\n'
    os.write(2, text.encode(errors="replace"))
