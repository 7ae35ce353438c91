"""The source and the sink for Kafka.  Import them from here: this names a missing driver."""

from bloomish.ir.errors import BloomishError

try:
    from bloomish.runtime.operate.pipes.kafka_sink import KafkaSink
    from bloomish.runtime.operate.pipes.kafka_source import KafkaSource
except ImportError:
    raise BloomishError(
        "Kafka needs the package confluent-kafka",
        fix="in the folder of bloomish, run `pip install '.[kafka]'`",
    ) from None

__all__ = ["KafkaSink", "KafkaSource"]
