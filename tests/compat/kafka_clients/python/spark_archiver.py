"""Appends the new records of `orders` to files in `archive`, with Spark Structured Streaming.

Its offsets are only in the folder `checkpoint`. Arguments: the address, and the connector's jars.
"""

import os
import sys

from pyspark.sql import SparkSession

#: A record as the programs of `scenario` show it.
SHOWN = """format_string('%d,%d,%s,%s,%s@%d', partition, unix_millis(timestamp),
    string(key), string(value), string(headers[0].value), offset)"""


def main(address, *jars):
    # By default, Spark listens on the machine's outer address.
    os.environ.update(SPARK_LOCAL_IP="127.0.0.1", SPARK_LOCAL_HOSTNAME="localhost")
    os.environ["PYSPARK_PYTHON"] = sys.executable
    settings = {
        "spark.master": "local[1]",
        "spark.ui.enabled": "false",
        "spark.jars": ",".join(jars),
        "spark.local.dir": os.getcwd(),
        "spark.driver.memory": "512m",
    }
    source = {
        "kafka.bootstrap.servers": address,
        "kafka.isolation.level": "read_committed",
        "subscribe": "orders",
        "startingOffsets": "earliest",
        "includeHeaders": "true",
        "maxOffsetsPerTrigger": "700",
    }
    with SparkSession.builder.config(map=settings).getOrCreate() as spark:
        orders = spark.readStream.load(format="kafka", **source).selectExpr(SHOWN)
        writer = orders.writeStream.trigger(availableNow=True)
        writer.start("archive", format="text", checkpointLocation="checkpoint").awaitTermination()


if __name__ == "__main__":
    main(*sys.argv[1:])
