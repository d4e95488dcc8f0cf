package rmq.e2e.load;

import java.util.function.Consumer;

/** One producer and one consumer of a system's official client. The consumer runs from the start. */
interface Client {
    String TOPIC = "load";
    String GROUP = "load";

    /** The most messages that are not yet both acknowledged and consumed. */
    default int window() {
        return 4000;
    }

    /** Starts a send. {@code outcome} gets null once the message is acknowledged, or else the failure. */
    void send(byte[] body, Consumer<Throwable> outcome) throws Exception;
}
