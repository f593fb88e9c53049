import com.google.gson.Gson;
import com.google.gson.JsonParser;
import java.io.ByteArrayInputStream;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/** Java's HttpClient with its defaults, which offer an upgrade to h2c on every connection. */
public final class WebClient {
  public static void main(String[] arguments) throws Exception {
    var echo = URI.create("http://" + arguments[0] + "/echo?q=caf%C3%A9");
    var body = new byte[300_000];
    var requests =
        List.of(
            HttpRequest.newBuilder(echo),
            HttpRequest.newBuilder(echo).header("x-large", "v".repeat(20_000)),
            HttpRequest.newBuilder(echo).POST(BodyPublishers.ofByteArray(body)),
            HttpRequest.newBuilder(echo).expectContinue(true).PUT(BodyPublishers.ofByteArray(body)),
            HttpRequest.newBuilder(echo)
                .POST(BodyPublishers.ofInputStream(() -> new ByteArrayInputStream(body))));
    var client = HttpClient.newHttpClient();
    var results = new ArrayList<Map<String, Object>>();
    for (var request : requests) {
      var response = client.send(request.build(), BodyHandlers.ofString());
      var seen = response.statusCode() == 200 ? JsonParser.parseString(response.body()) : response.body();
      results.add(Map.of("status", response.statusCode(), "seen", seen));
    }
    System.out.println(new Gson().toJson(results));
  }
}
