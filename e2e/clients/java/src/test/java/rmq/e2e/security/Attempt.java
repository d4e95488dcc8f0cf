package rmq.e2e.security;

import java.io.PrintStream;
import java.util.Arrays;
import java.util.List;
import java.util.function.Consumer;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.remoting.RPCHook;

/** One argument of a probe. {@code e2e/src/suite/security/probe.rs} describes the arguments and the output. */
record Attempt(String name, String address, boolean tls, String user, String password) {
    /** Kept here because the mqadmin probe redirects the standard streams. */
    private static final PrintStream OUT = System.out;

    interface Step {
        void run() throws Exception;
    }

    /** Makes all attempts side by side, then ends the JVM: a shutdown takes each client seconds. */
    static void runAll(String[] arguments, Consumer<Attempt> probe) throws InterruptedException {
        List<Thread> threads = Arrays.stream(arguments).map(text -> new Thread(() -> probe.accept(parse(text)))).toList();
        threads.forEach(Thread::start);
        for (Thread thread : threads) {
            thread.join();
        }
        Runtime.getRuntime().halt(0);
    }

    private static Attempt parse(String text) {
        String[] parts = text.split(",", -1);
        return new Attempt(parts[0], parts[1], parts[2].equals("tls"), parts[3], parts[4]);
    }

    RPCHook hook() {
        return user.isEmpty() ? null : new AclClientRPCHook(new SessionCredentials(user, password));
    }

    /** Clients with one instance name would share their connections and credentials. */
    void configure(ClientConfig client) {
        client.setNamesrvAddr(address);
        client.setUseTLS(tls);
        client.setInstanceName(name + "-" + client.getClass().getSimpleName());
    }

    void report(String what, Step step) {
        StringBuilder outcome = new StringBuilder();
        try {
            step.run();
            outcome.append("ok");
        } catch (Exception | AssertionError failure) {
            for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
                outcome.append(cause).append("; ");
            }
        }
        OUT.println("RESULT " + name + " " + what + " " + outcome.toString().replace('\n', ' '));
    }
}
