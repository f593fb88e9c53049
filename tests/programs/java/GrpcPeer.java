import com.google.gson.Gson;
import io.grpc.CallOptions;
import io.grpc.ClientCall;
import io.grpc.Grpc;
import io.grpc.InsecureChannelCredentials;
import io.grpc.ManagedChannel;
import io.grpc.Metadata;
import io.grpc.MethodDescriptor;
import io.grpc.ServerCall;
import io.grpc.ServerServiceDefinition;
import io.grpc.Status;
import io.grpc.netty.shaded.io.grpc.netty.NettyServerBuilder;
import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.zip.CRC32;

/** The gRPC client and server of grpc-java. tests/clients/test_grpc.py describes their protocol. */
public final class GrpcPeer {
  private static final int METADATA_BYTES_MAX = 65536;
  private static final MethodDescriptor<byte[], byte[]> TALK =
      MethodDescriptor.newBuilder(new Bytes(), new Bytes())
          .setType(MethodDescriptor.MethodType.BIDI_STREAMING)
          .setFullMethodName("rialto.test.Peer/Talk")
          .build();

  public static void main(String[] arguments) throws Exception {
    if (arguments[0].equals("grpc-server")) {
      serve(arguments[1].split(":"));
    } else {
      runPlan(arguments[1], new Gson().fromJson(arguments[2], Plan.class));
    }
  }

  private static void serve(String[] address) throws Exception {
    var service = ServerServiceDefinition.builder("rialto.test.Peer").addMethod(TALK, GrpcPeer::talk);
    NettyServerBuilder.forAddress(new InetSocketAddress(address[0], Integer.parseInt(address[1])))
        .maxInboundMetadataSize(METADATA_BYTES_MAX)
        .addService(service.build())
        .build()
        .start()
        .awaitTermination();
  }

  private static ServerCall.Listener<byte[]> talk(ServerCall<byte[], byte[]> call, Metadata sent) {
    var request = grouped(sent);
    int code = number(request, "status");
    var status =
        code == 0 ? Status.OK : Status.fromCodeValue(code).withDescription("100% na\u00efve \u263a");
    if (number(request, "refuse") != 0) {
      call.close(status, withPrefix(request, "trailer-"));
      return new ServerCall.Listener<>() {};
    }
    call.sendHeaders(withPrefix(request, "header-"));
    call.request(Integer.MAX_VALUE);
    return new ServerCall.Listener<>() {
      @Override
      public void onMessage(byte[] message) {
        LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(number(request, "delay-ms")));
        for (int copy = 0; copy < Math.max(1, number(request, "copies")); copy++) {
          call.sendMessage(message);
        }
      }

      @Override
      public void onHalfClose() {
        call.sendMessage("bye".getBytes(StandardCharsets.UTF_8));
        call.close(status, withPrefix(request, "trailer-"));
      }
    };
  }

  private static void runPlan(String address, Plan plan) throws InterruptedException {
    var channel =
        Grpc.newChannelBuilder(address, InsecureChannelCredentials.create())
            .maxInboundMetadataSize(METADATA_BYTES_MAX)
            .build();
    var bystander = new Call(channel, new Plan());
    bystander.read(1, 0);
    var calls = new ArrayList<Call>();
    while (calls.size() < plan.calls) {
      calls.add(new Call(channel, plan));
    }
    Thread.sleep(plan.pauseMs);
    for (var call : calls) {
      call.read(plan.read, plan.readDelayMs);
    }
    for (var call : calls) {
      if (plan.cancel) {
        call.stream.cancel("cancelled by the test", null);
      } else {
        call.halfClose();
      }
    }
    var outcomes = new ArrayList<Map<String, Object>>();
    if (!plan.cancel) {
      for (var call : calls) {
        outcomes.add(call.finish());
      }
    }
    var later = new Call(channel, new Plan()).finish();
    var others = List.of(bystander.finish(), later);
    System.out.println(new Gson().toJson(Map.of("calls", outcomes, "others", others)));
    channel.shutdownNow();
  }

  private static final class Plan {
    int calls, seed, read, pauseMs, readDelayMs, deadlineMs;
    int size = 1;
    boolean cancel;
    String[][] metadata = {};
  }

  private static final class Call extends ClientCall.Listener<byte[]> {
    final ClientCall<byte[], byte[]> stream;
    /** An empty entry marks the end of the stream. */
    private final BlockingQueue<Optional<byte[]>> received = new LinkedBlockingQueue<>();

    private final Map<String, Object> outcome = new TreeMap<>();
    private final CRC32 checksum = new CRC32();
    private int messages;
    private boolean halfClosed;
    private boolean ended;

    Call(ManagedChannel channel, Plan plan) {
      var options = CallOptions.DEFAULT;
      if (plan.deadlineMs > 0) {
        options = options.withDeadlineAfter(plan.deadlineMs, TimeUnit.MILLISECONDS);
      }
      var metadata = new Metadata();
      for (var pair : plan.metadata) {
        put(metadata, pair[0], pair[1]);
      }
      var payload = new byte[plan.size];
      for (int i = 0; i < payload.length; i++) {
        payload[i] = (byte) ((i + plan.seed) % 251);
      }
      stream = channel.newCall(TALK, options);
      stream.start(this, metadata);
      stream.sendMessage(payload);
    }

    @Override
    public void onHeaders(Metadata headers) {
      outcome.put("headers", grouped(headers));
    }

    @Override
    public void onMessage(byte[] message) {
      received.add(Optional.of(message));
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      outcome.put("code", status.getCode().value());
      outcome.put("message", status.getDescription() == null ? "" : status.getDescription());
      outcome.put("trailers", grouped(trailers));
      received.add(Optional.empty());
    }

    void read(int count, int delayMs) throws InterruptedException {
      for (; count > 0 && !ended; count--) {
        stream.request(1);
        var message = received.take();
        ended = message.isEmpty();
        if (!ended) {
          messages++;
          checksum.update(message.get());
          Thread.sleep(delayMs);
        }
      }
    }

    void halfClose() {
      if (!halfClosed) {
        stream.halfClose();
      }
      halfClosed = true;
    }

    Map<String, Object> finish() throws InterruptedException {
      halfClose();
      read(Integer.MAX_VALUE, 0);
      outcome.put("messages", messages);
      outcome.put("checksum", checksum.getValue());
      return outcome;
    }
  }

  private static int number(Map<String, List<String>> request, String key) {
    return Integer.parseInt(request.getOrDefault(key, List.of("0")).get(0));
  }

  private static Metadata withPrefix(Map<String, List<String>> request, String prefix) {
    var found = new Metadata();
    request.forEach(
        (key, values) -> {
          if (key.startsWith(prefix)) {
            values.forEach(value -> put(found, key.substring(prefix.length()), value));
          }
        });
    return found;
  }

  private static void put(Metadata metadata, String key, String value) {
    if (key.endsWith("-bin")) {
      var bytes = value.getBytes(StandardCharsets.UTF_8);
      metadata.put(Metadata.Key.of(key, Metadata.BINARY_BYTE_MARSHALLER), bytes);
    } else {
      metadata.put(Metadata.Key.of(key, Metadata.ASCII_STRING_MARSHALLER), value);
    }
  }

  private static Map<String, List<String>> grouped(Metadata metadata) {
    var grouped = new TreeMap<String, List<String>>();
    for (var key : metadata.keys()) {
      var values = new ArrayList<String>();
      if (key.endsWith("-bin")) {
        metadata
            .getAll(Metadata.Key.of(key, Metadata.BINARY_BYTE_MARSHALLER))
            .forEach(value -> values.add(new String(value, StandardCharsets.UTF_8)));
      } else if (!key.startsWith(":")) {
        metadata.getAll(Metadata.Key.of(key, Metadata.ASCII_STRING_MARSHALLER)).forEach(values::add);
      }
      grouped.put(key, values);
    }
    return grouped;
  }

  static final class Bytes implements MethodDescriptor.Marshaller<byte[]> {
    @Override
    public InputStream stream(byte[] message) {
      return new ByteArrayInputStream(message);
    }

    @Override
    public byte[] parse(InputStream stream) {
      try {
        return stream.readAllBytes();
      } catch (IOException error) {
        throw new UncheckedIOException(error);
      }
    }
  }
}
