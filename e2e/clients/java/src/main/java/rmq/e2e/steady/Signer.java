package rmq.e2e.steady;

import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.remoting.RPCHook;

/** The credentials of the load, from ROCKETMQ_ACCESS_KEY and ROCKETMQ_SECRET_KEY. */
final class Signer {
    private Signer() {
    }

    /** Returns null, which the client takes for no hook, if there are no credentials. */
    static RPCHook fromEnvironment() {
        String user = System.getenv("ROCKETMQ_ACCESS_KEY");
        return user == null ? null : new AclClientRPCHook(new SessionCredentials(user, System.getenv("ROCKETMQ_SECRET_KEY")));
    }
}
