package rialto;

import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.RetryOneTime;
import org.apache.curator.x.discovery.ServiceDiscoveryBuilder;

/** Prints the URL of each instance of a service, with Curator alone: SERVER USER:PASSWORD NAME. */
public class Curator {
  public static void main(String[] arguments) throws Exception {
    CuratorFramework client =
        CuratorFrameworkFactory.builder()
            .connectString(arguments[0])
            .authorization("digest", arguments[1].getBytes())
            .retryPolicy(new RetryOneTime(1000))
            .build();
    client.start();
    ServiceDiscoveryBuilder.builder(Void.class)
        .client(client)
        .basePath("/services")
        .build()
        .queryForInstances(arguments[2])
        .forEach(instance -> System.out.println(instance.buildUriSpec()));
    client.close();
  }
}
