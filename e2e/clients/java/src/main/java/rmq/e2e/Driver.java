package rmq.e2e;

import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;

/**
 * The official Java server and clients as one small command line, so that the Rust runner can start them,
 * have messages written and have them checked, each in its own JVM.
 *
 * <pre>
 * Driver namesrv --conf FILE                     runs until it is ended; prints one JSON line when ready
 * Driver broker  --conf FILE                     likewise; the file is a broker.conf
 * Driver produce --namesrv A --ledger F --seed S writes topics, messages and group progress, notes them in F
 * Driver extend  --namesrv A --ledger F --seed S checks that everything noted in F is there, exit 1 if not; then produces
 * Driver light   --namesrv A --turn N            checks the light queues and lite topics of N earlier turns, and adds to them
 * Driver endure  --namesrv A --topic T --until F sends and consumes until F is there; exit 1 if a message is missing
 * Driver leave   --namesrv A --ledger F --until U --patience N sends delays, timers and transactions until U is there, and leaves some pending
 * Driver collect --namesrv A --ledger F --lost T --patience N  checks that all in F arrives, the pending ones after T; exit 1 if not
 * </pre>
 */
public final class Driver {
    private Driver() {
    }

    public static void main(String[] args) throws Exception {
        if (args.length == 0) {
            System.err.println("usage: Driver namesrv|broker|produce|extend|light|endure|leave|collect --option value ...");
            System.exit(2);
        }
        Map<String, String> options = options(args);
        switch (args[0]) {
            case "namesrv" -> Server.namesrv(required(options, "conf"));
            case "broker" -> Server.broker(required(options, "conf"));
            case "produce", "extend" -> {
                if (args[0].equals("extend") && new LedgerChecker(required(options, "namesrv")).check(required(options, "ledger")) != 0) {
                    System.exit(1);
                }
                new LedgerWriter(required(options, "namesrv"), required(options, "seed")).write(required(options, "ledger"));
                System.exit(0);
            }
            case "light" -> {
                LightHandover.run(required(options, "namesrv"), Integer.parseInt(required(options, "turn")));
                System.exit(0);
            }
            case "endure" -> System.exit(new Endurance().run(required(options, "namesrv"), required(options, "topic"),
                    Path.of(required(options, "until"))));
            case "leave", "collect" -> Pending.run(args[0], name -> required(options, name));
            default -> {
                System.err.println("unknown command " + args[0]);
                System.exit(2);
            }
        }
    }

    private static Map<String, String> options(String[] args) {
        Map<String, String> options = new HashMap<>();
        for (int i = 1; i + 1 < args.length; i += 2) {
            options.put(args[i].replaceFirst("^--", ""), args[i + 1]);
        }
        return options;
    }

    private static String required(Map<String, String> options, String name) {
        String value = options.get(name);
        if (value == null) {
            System.err.println("missing --" + name);
            System.exit(2);
        }
        return value;
    }
}
