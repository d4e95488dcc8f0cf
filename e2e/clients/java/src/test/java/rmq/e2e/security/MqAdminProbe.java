package rmq.e2e.security;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import org.apache.rocketmq.remoting.netty.TlsSystemConfig;
import org.apache.rocketmq.tools.command.MQAdminStartup;

/** mqadmin with credentials: every command for users and ACLs. */
public final class MqAdminProbe {
    private MqAdminProbe() {
    }

    private static final class Startup extends MQAdminStartup {
        static void run(Attempt attempt, String command) {
            SUB_COMMANDS.clear();
            main0((command + " -c secured -n " + attempt.address()).split(" "), attempt.hook());
        }
    }

    public static void main(String[] arguments) throws InterruptedException {
        Attempt.runAll(arguments, attempt -> attempt.report("administer", () -> administer(attempt)));
    }

    private static void administer(Attempt attempt) {
        String user = " -u " + attempt.name();
        String subject = " -s User:" + attempt.name();
        run(attempt, "createUser -p first-password -t Normal" + user, "success");
        run(attempt, "updateUser -s disable" + user, "success");
        assertFalse(run(attempt, "getUser" + user, "disable").contains("first-password"));
        run(attempt, "createAcl -r Topic:orders,Group:billing -a Pub,Sub -d Allow" + subject, "success");
        run(attempt, "updateAcl -r Topic:orders -a Pub -i 192.0.2.0/24 -d Deny" + subject, "success");
        run(attempt, "getAcl" + subject, "192.0.2.0/24");
        run(attempt, "deleteAcl -r Topic:orders" + subject, "success");
        assertFalse(run(attempt, "listAcl" + subject, "Group:billing").contains("Topic:orders"));
        run(attempt, "deleteUser" + user, "success");
        assertFalse(run(attempt, "listUser", "Super").contains(attempt.name()));
    }

    /** One at a time, because mqadmin keeps its settings in static fields. It exits with 0 whatever happens. */
    private static synchronized String run(Attempt attempt, String command, String expected) {
        ByteArrayOutputStream captured = new ByteArrayOutputStream();
        PrintStream stream = new PrintStream(captured, true, StandardCharsets.UTF_8);
        System.setOut(stream);
        System.setErr(stream);
        TlsSystemConfig.tlsEnable = attempt.tls();
        Startup.run(attempt, command);
        String output = captured.toString(StandardCharsets.UTF_8);
        assertTrue(output.contains(expected), output.replaceAll("\tat .*\n", ""));
        return output;
    }
}
