package io.oncegate.test;

/**
 * Runs one of the programs: {@code produce}, {@code payments}, {@code transactions}, {@code fence}
 * or {@code consume}. Further arguments are name=value; a program passes those that it doesn't know
 * to its Kafka client as properties. Each event is one line of standard output, in JSON.
 */
public final class Main {
    private Main() {}

    public static void main(String[] args) throws Exception {
        Arguments arguments = new Arguments(args);
        switch (args.length == 0 ? "" : args[0]) {
            case "produce" -> Produce.run(arguments);
            case "payments" -> VulnerablePaymentProducer.run(arguments);
            case "transactions" -> Transactions.run(arguments);
            case "fence" -> Fence.run(arguments);
            case "consume" -> Consume.run(arguments);
            default -> throw new IllegalArgumentException("the first argument must be produce, payments, transactions, fence or consume");
        }
    }
}
