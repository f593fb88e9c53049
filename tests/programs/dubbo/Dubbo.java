package rialto;

import org.apache.dubbo.config.ApplicationConfig;
import org.apache.dubbo.config.ProtocolConfig;
import org.apache.dubbo.config.ReferenceConfig;
import org.apache.dubbo.config.RegistryConfig;
import org.apache.dubbo.config.ServiceConfig;
import org.apache.dubbo.config.bootstrap.DubboBootstrap;

/**
 * A Dubbo provider or consumer that knows nothing of Rialto.
 *
 * <pre>
 * provide REGISTRY APPLICATION PROTOCOL PORT GROUP   serves versions 1.0.0 and 2.0.0 of Greeter
 * consume REGISTRY GROUP...                          calls both in each group, prints the replies
 * </pre>
 */
public class Dubbo {
  private static final String[] VERSIONS = {"1.0.0", "2.0.0"};

  public interface Greeter {
    String greet(String name);
  }

  public static void main(String[] arguments) {
    DubboBootstrap dubbo = DubboBootstrap.getInstance().registry(new RegistryConfig(arguments[1]));
    if (arguments[0].equals("provide")) {
      dubbo.protocol(new ProtocolConfig(arguments[3], Integer.parseInt(arguments[4])));
      provide(dubbo.application(application(arguments[2])), arguments[2], arguments[5]);
      return;
    }
    // Dubbo's threads would keep the process alive after a failure.
    Thread.currentThread()
        .setUncaughtExceptionHandler(
            (thread, failure) -> {
              failure.printStackTrace();
              Runtime.getRuntime().halt(1);
            });
    dubbo.application(application("consumer")).start();
    for (int group = 2; group < arguments.length; group++) {
      consume(arguments[group]);
    }
    Runtime.getRuntime().halt(0);
  }

  private static ApplicationConfig application(String name) {
    ApplicationConfig application = new ApplicationConfig(name);
    application.setQosEnable(false);
    application.setEnableFileCache(false);
    return application;
  }

  private static void provide(DubboBootstrap dubbo, String application, String group) {
    for (String version : VERSIONS) {
      ServiceConfig<Greeter> service = new ServiceConfig<>();
      service.setInterface(Greeter.class);
      service.setGroup(group);
      service.setVersion(version);
      service.setRef(name -> application + " " + version + " greets " + name);
      dubbo.service(service);
    }
    dubbo.start().await();
  }

  private static void consume(String group) {
    for (String version : VERSIONS) {
      ReferenceConfig<Greeter> reference = new ReferenceConfig<>();
      reference.setInterface(Greeter.class);
      reference.setGroup(group);
      reference.setVersion(version);
      reference.setTimeout(30_000);
      System.out.println(reference.get().greet(group));
    }
  }
}
