package io.oncegate.test;

import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Properties;

/** The command line's arguments after the program's name. Each has the form name=value. */
final class Arguments {
    private final Map<String, String> left = new LinkedHashMap<>();

    Arguments(String[] args) {
        for (int i = 1; i < args.length; i++) {
            int at = args[i].indexOf('=');
            if (at < 0) {
                throw new IllegalArgumentException(args[i] + " doesn't have the form name=value");
            }
            left.put(args[i].substring(0, at), args[i].substring(at + 1));
        }
    }

    /** Removes a required argument and returns its value. */
    String take(String name) {
        String value = left.remove(name);
        if (value == null) {
            throw new IllegalArgumentException(name + " is missing");
        }
        return value;
    }

    /** Removes an optional argument and returns its value, or a default value without it. */
    int take(String name, int defaultValue) {
        String value = left.remove(name);
        return value == null ? defaultValue : Integer.parseInt(value);
    }

    /**
     * Returns the remaining arguments as properties of a Kafka client. They replace the defaults,
     * which are given as name, value, name, value …
     */
    Properties properties(String... defaults) {
        Properties p = new Properties();
        for (int i = 0; i < defaults.length; i += 2) {
            p.put(defaults[i], defaults[i + 1]);
        }
        p.putAll(left);
        return p;
    }
}
