"""Validate an order against a small model."""
from dataclasses import asdict, dataclass, field
from enum import Enum

INPUTS = [{"id": "7", "status": "paid"}, {"id": 8, "status": "lost"}]


class Status(Enum):
    NEW = "new"
    PAID = "paid"


@dataclass
class Order:
    id: int
    status: str
    tags: list[str] = field(default_factory=list)


def handle(value):
    try:
        return asdict(Order(int(value["id"]), Status(value["status"]).name))
    except (KeyError, ValueError) as error:
        return {"error": str(error)}
