package io.oncegate.test;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;
import java.util.concurrent.TimeoutException;
import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.api.java.UDF1;
import org.apache.spark.sql.streaming.StreamingQueryException;
import org.apache.spark.sql.streaming.Trigger;
import org.apache.spark.sql.types.DataTypes;

/**
 * Sends a payment for each order in a folder of JSON files, with Structured Streaming.
 *
 * <p>Arguments: the folder, a file with the sink's options, and the id of an order at which the
 * job hangs, so that it can be killed in the middle of a micro-batch.
 */
public class Charges {
    public static void main(String[] args) throws IOException, StreamingQueryException, TimeoutException {
        var options = new Properties();
        try (var file = Files.newBufferedReader(Path.of(args[1]))) {
            options.load(file);
        }
        var spark = SparkSession.builder()
                .master("local[1]")
                .config("spark.ui.enabled", "false")
                .config("spark.driver.host", "127.0.0.1")
                .getOrCreate();
        String hangsAt = args[2];
        UDF1<String, String> pass = id -> {
            if (id.equals(hangsAt)) {
                Thread.sleep(Long.MAX_VALUE);
            }
            return id;
        };
        spark.udf().register("pass", pass, DataTypes.StringType);

        var sink = spark.readStream()
                .schema("id STRING, amount INT")
                .json(args[0])
                .selectExpr("pass(id) AS id", "amount")
                .selectExpr("to_json(struct(id, amount)) AS value")
                .writeStream()
                .format("kafka")
                .trigger(Trigger.AvailableNow());
        for (String name : options.stringPropertyNames()) {
            sink = sink.option(name, options.getProperty(name));
        }
        sink.start().awaitTermination();
        spark.stop();
    }
}
