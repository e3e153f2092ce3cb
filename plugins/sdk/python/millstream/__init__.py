"""The Python SDK for Millstream plugins.

A plugin is the one class in plugin.py that derives from Transform, Aggregator, Joiner or Validator. An instance serves
one task and can be replaced between any two calls, so keep durable state in accumulators or a Store.

A plugin has no files, so it cannot import a module while it runs. Put all imports at the top of the file.
"""

from .host import Clock, Store, cancel_timer, config, count, log, now, seed, set_timer
from .output import Output
from .plugins import Aggregator, Assigned, Firing, Joiner, Parameter, Timer, Transform, Validator
from .rows import Row

__all__ = [
    "Aggregator",
    "Assigned",
    "Clock",
    "Firing",
    "Joiner",
    "Output",
    "Parameter",
    "Row",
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
