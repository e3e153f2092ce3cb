"""Follows the pipelines of `--pipelines` through the faults. A repartition topic is emptied as it is read, so a later read finds nothing."""

import collections

import confluent_kafka

from tests.chaos import pipeline
from tests.chaos.consumers import CommittedReader
from tests.chaos.history import History
from tests.chaos.pipeline_checkers import Form, Forms

# Each record of a repartition topic has this header. server/streams/src/task/stage/envelope.rs describes it.
STAGE_HEADER = "stage"
# By the first byte of that header, without its flag.
FORMS = {1: Form.WHOLE_RECORD, 2: Form.WHOLE_RECORD, 3: Form.PROGRESS, 4: Form.PARTIAL_RESULT}
HAS_JOINED_FLAG = 128


class PipelineReader(CommittedReader):
    """Counts the committed results in each output, and the forms of the records in each repartition topic."""

    # A pipeline can delete records of its repartition topic before this reader has them.
    offset_reset = "earliest"

    def __init__(self, history: History, repartition_topics: dict[str, str]) -> None:
        """`repartition_topics` gives each topic's pipeline. Its output has the same name."""
        keys = pipeline.keys_of([*repartition_topics, *repartition_topics.values()])
        super().__init__("pipeline-reader", history, self._count, keys=keys)

        self.forms: Forms = {name: collections.Counter() for name in repartition_topics.values()}
        self._repartition_topics = repartition_topics

    def _decode(self, message: confluent_kafka.Message) -> Form | None:
        """Returns None for a result."""
        if message.topic() not in self._repartition_topics:
            return None

        header = dict(message.headers() or ()).get(STAGE_HEADER)
        assert isinstance(header, bytes), f"offset {message.offset()} of {message.topic()}-{message.partition()} has no header {STAGE_HEADER}"
        return FORMS[header[0] & ~HAS_JOINED_FLAG]

    def _count(self, topic: str, _partition: int, form: Form | None) -> None:
        if form is not None:
            self.forms[self._repartition_topics[topic]][form] += 1
