"""One module for each client library."""
from .confluent_kafka_python import ConfluentKafkaPython
from .kafka_go import KafkaGo
from .kafka_python import KafkaPython
from .librdkafka import Librdkafka, WithConsumerProtocol, WithoutAutoCreation, WithoutSyncs
from .sarama import Sarama

# The longest come first.
SUITES = {suite.name: suite for suite in (
    Librdkafka(), Sarama(), WithConsumerProtocol(), KafkaGo(), WithoutAutoCreation(), KafkaPython(),
    WithoutSyncs(), ConfluentKafkaPython(),
)}
