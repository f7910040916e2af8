"""What all scripts that test or measure real brokers share. `broker/benches/harness` links to it."""
from .brokers import ROOT, STOCK_KAFKA, TICK_S, Broker, Ringlane, StockKafka, binary, cpu_seconds, enter_venv, free_port, rss_kib, scratch, tool
from .checks import check, finish, wait_until
from .cluster import METADATA, NODES, Cluster, KafkaCluster, RinglaneCluster, age_s, is_running

__all__ = [
    "METADATA",
    "NODES",
    "ROOT",
    "STOCK_KAFKA",
    "TICK_S",
    "Broker",
    "Cluster",
    "KafkaCluster",
    "Ringlane",
    "RinglaneCluster",
    "StockKafka",
    "age_s",
    "binary",
    "check",
    "cpu_seconds",
    "enter_venv",
    "finish",
    "free_port",
    "is_running",
    "rss_kib",
    "scratch",
    "tool",
    "wait_until",
]
