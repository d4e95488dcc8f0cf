package rmq.e2e.load;

/**
 * What the runner passes in the environment.
 *
 * @param isSecured whether RocketMQ has TLS and credentials; without them, its clients keep their defaults
 * @param ca the file with the CA of the servers' certificate
 * @param lingerMillis how long a producer may hold a message to fill a batch
 */
record Settings(String servers, boolean isSecured, String ca, Login application, Login root, int lingerMillis) {
    record Login(String user, String password) {
    }

    static Settings fromEnvironment() {
        return new Settings(variable("SERVERS"), Boolean.parseBoolean(variable("SECURED")), variable("CA"),
            new Login(variable("USER"), variable("PASSWORD")),
            new Login(variable("ROOT_USER"), variable("ROOT_PASSWORD")),
            Integer.parseInt(variable("LINGER_MS")));
    }

    private static String variable(String name) {
        String value = System.getenv("LOAD_" + name);
        if (value == null) {
            throw new IllegalArgumentException("set LOAD_" + name);
        }
        return value;
    }
}
