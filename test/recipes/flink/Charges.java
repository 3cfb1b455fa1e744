package io.oncegate.test;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.JobClient;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;

/**
 * Runs SQL statements in a Flink of its own. The last one must start a job. For each folder on
 * standard input, it saves the job's state there, and prints "saved".
 *
 * <p>Arguments: the statements' file, and optionally a saved state to start from.
 */
public class Charges {
    public static void main(String[] args) throws Exception {
        var settings = new Configuration();
        settings.setString("parallelism.default", "1");
        settings.setString("rest.bind-address", "127.0.0.1");
        // The test says when the state is saved, so no checkpoint comes by itself.
        settings.setString("execution.checkpointing.interval", "1h");
        settings.setString("execution.checkpointing.min-pause", "1h");
        if (args.length > 1) {
            settings.setString("execution.state-recovery.path", args[1]);
        }
        var tables = TableEnvironment.create(settings);
        TableResult last = null;
        for (String statement : Files.readString(Path.of(args[0])).strip().split(";")) {
            last = tables.executeSql(statement);
        }
        JobClient job = last.getJobClient().orElseThrow();
        job.getJobExecutionResult().whenComplete((result, failure) -> {
            if (failure != null) {
                failure.printStackTrace();
            }
            Runtime.getRuntime().halt(1);
        });
        try (var folders = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8))) {
            for (String folder = folders.readLine(); folder != null; folder = folders.readLine()) {
                job.triggerSavepoint(folder, SavepointFormatType.CANONICAL).get();
                System.out.println("saved");
            }
        }
    }
}
