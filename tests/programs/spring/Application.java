package rialto;

import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.context.annotation.Bean;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestTemplate;

/** A Spring Cloud application that knows nothing of Rialto. It registers, serves and calls. */
@EnableAutoConfiguration
@RestController
public class Application {
  private final String name;
  private final ObjectProvider<RestTemplate> client;

  Application(
      @Value("${spring.application.name}") String name, ObjectProvider<RestTemplate> client) {
    this.name = name;
    this.client = client;
  }

  @Bean
  @LoadBalanced
  static RestTemplate restTemplate() {
    return new RestTemplate();
  }

  @GetMapping("/")
  String name() {
    return name + "\n";
  }

  /** Calls an instance that the registry lists for the service. */
  @GetMapping("/call/{service}")
  String call(@PathVariable("service") String service) {
    return client.getObject().getForObject("http://" + service + "/", String.class);
  }

  public static void main(String[] arguments) {
    SpringApplication.run(Application.class, arguments);
  }
}
