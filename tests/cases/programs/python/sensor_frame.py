"""Decode a binary sensor frame."""
import math
import struct

INPUTS = ["002a09290003fffc", "00"]


def handle(value):
    try:
        device, temp, x, y = struct.unpack(">Hhhh", bytes.fromhex(value))
    except struct.error:
        return {"error": "bad frame"}
    return {"device": device, "celsius": temp / 100, "speed": math.hypot(x, y)}
