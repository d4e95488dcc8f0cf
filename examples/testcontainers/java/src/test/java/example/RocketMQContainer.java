package example;

import com.github.dockerjava.api.command.InspectContainerResponse;
import com.github.dockerjava.api.model.PortBinding;
import java.io.IOException;
import org.testcontainers.DockerClientFactory;
import org.testcontainers.containers.GenericContainer;
import org.testcontainers.containers.wait.strategy.Wait;

/** A whole cluster on random ports. */
public final class RocketMQContainer extends GenericContainer<RocketMQContainer> {
    public RocketMQContainer() {
        super(System.getenv().getOrDefault("ROCKETMQ_IMAGE", "localhost/rocketmq:0.6.0"));
        withCommand("up", "--container");
        withExposedPorts(19876, 10911, 8081, 5556);
        // Clients need no credentials, so the ports stay on loopback unless Docker runs elsewhere, as it often does in CI.
        withCreateContainerCmdModifier(create -> {
            if (host().equals("127.0.0.1")) {
                create.getHostConfig().withPortBindings(
                    getExposedPorts().stream().map(port -> PortBinding.parse("127.0.0.1::" + port)).toList());
            }
        });
        waitingFor(Wait.forHttp("/readyz").forPort(5556));
    }

    @Override
    protected void containerIsStarted(InspectContainerResponse info) {
        admin("advertise 10911=" + address(10911));
    }

    public String nameServer() {
        return address(19876);
    }

    public String grpcEndpoint() {
        return address(8081);
    }

    private String address(int port) {
        return host() + ":" + getMappedPort(port);
    }

    private static String host() {
        var host = DockerClientFactory.instance().dockerHostIpAddress();
        return host.equals("localhost") ? "127.0.0.1" : host;
    }

    public void admin(String command) {
        try {
            var result = execInContainer(("rocketmq admin " + command).split(" "));
            if (result.getExitCode() != 0) {
                throw new IllegalStateException(result.getStderr());
            }
        } catch (IOException | InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }
}
