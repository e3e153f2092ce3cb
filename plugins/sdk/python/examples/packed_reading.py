import struct
import sys
from typing import Any

from millstream import Serde

LAYOUT = struct.Struct(">Hd")


class PackedReading(Serde):
    """Stores a sensor's number and its degrees in 10 bytes."""

    name = "packed-reading"

    def encode(self, value: Any) -> bytes:
        match value:
            case {"sensor": sensor, "degrees": degrees} if is_number(sensor) and is_number(degrees):
                if 0 <= sensor <= 65535 and sensor == int(sensor):
                    return LAYOUT.pack(int(sensor), degrees)
        raise ValueError("expected a sensor from 0 to 65535 and degrees")

    def decode(self, data: bytes) -> Any:
        if len(data) != LAYOUT.size:
            raise ValueError("expected 10 bytes")

        sensor, degrees = LAYOUT.unpack(data)
        return {"sensor": sensor, "degrees": degrees}


def is_number(value: Any) -> bool:
    return type(value) in (int, float) and abs(value) <= sys.float_info.max
