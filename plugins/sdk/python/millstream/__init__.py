"""The Python SDK for Millstream plugins.

A plugin is the one class in plugin.py that derives from Transform, Aggregator, Joiner, Validator, Partitioner or Serde.
An instance serves one task and can be replaced between any two calls, so keep durable state in accumulators or a Store.
"""

from .host import Clock, Store, cancel_timer, config, count, log, now, seed, set_timer
from .output import Output
from .plugins import Aggregator, Assigned, Firing, Joiner, Parameter, Partitioner, Serde, Timer, Transform, Validator
from .rows import Row

__all__ = [
    "Aggregator",
    "Assigned",
    "Clock",
    "Firing",
    "Joiner",
    "Output",
    "Parameter",
    "Partitioner",
    "Row",
    "Serde",
    "Store",
    "Timer",
    "Transform",
    "Validator",
    "cancel_timer",
    "config",
    "count",
    "log",
    "now",
    "seed",
    "set_timer",
]
