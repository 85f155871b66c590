import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionStage;
import java.util.function.Function;
import org.apache.pekko.Version;
import org.apache.pekko.actor.typed.ActorSystem;
import org.apache.pekko.actor.typed.javadsl.Behaviors;
import org.apache.pekko.cluster.sharding.typed.javadsl.ClusterSharding;
import org.apache.pekko.cluster.sharding.typed.javadsl.Entity;
import org.apache.pekko.cluster.typed.Cluster;
import org.apache.pekko.cluster.typed.Join;
import org.apache.pekko.http.javadsl.Http;
import org.apache.pekko.http.javadsl.model.ContentTypes;
import org.apache.pekko.http.javadsl.model.HttpHeader;
import org.apache.pekko.http.javadsl.model.HttpMethods;
import org.apache.pekko.http.javadsl.model.HttpRequest;
import org.apache.pekko.http.javadsl.model.HttpResponse;
import org.apache.pekko.persistence.jdbc.testkit.javadsl.SchemaUtils;

/** A cluster of one node with sharded carts. It prints its port and its version when it is ready. */
public record Server(ActorSystem<Void> system, ClusterSharding sharding) {
  private static final Duration TIMEOUT = Duration.ofSeconds(60);
  private static final ObjectMapper JSON = new ObjectMapper();

  public static void main(String[] arguments) {
    try {
      start();
    } catch (RuntimeException error) {
      // Pekko's threads would keep the process alive.
      error.printStackTrace();
      System.exit(1);
    }
  }

  private static void start() {
    ActorSystem<Void> system = ActorSystem.create(Behaviors.empty(), "shop");
    SchemaUtils.createIfNotExists(system).toCompletableFuture().join();
    Cluster cluster = Cluster.get(system);
    cluster.manager().tell(Join.create(cluster.selfMember().address()));
    Server server = new Server(system, ClusterSharding.get(system));
    server.sharding.init(Entity.of(Cart.TYPE, entity -> new Cart(entity.getEntityId())));
    server.read("ready").toCompletableFuture().join();
    var binding = Http.get(system).newServerAt("127.0.0.1", 0).bind(server::handle).toCompletableFuture().join();
    int port = binding.localAddress().getPort();
    System.out.printf("%d Pekko %s, Java %d%n", port, Version.current(), Runtime.version().feature());
  }

  /** A plain function costs less than the directives of Pekko HTTP. */
  private CompletionStage<HttpResponse> handle(HttpRequest request) {
    String path = request.getUri().path();
    if (request.method() == HttpMethods.GET && path.startsWith("/carts/")) return read(path.split("/")[2]);
    if (request.method() == HttpMethods.POST && path.startsWith("/cart/") && path.endsWith("/items/add")) {
      String key = request.getHeader("idempotency-key").map(HttpHeader::value).orElse(null);
      var body = request.entity().toStrict(TIMEOUT.toMillis(), system);
      return then(body, strict -> add(path.split("/")[2], strict.getData().toArray(), key));
    }
    request.discardEntityBytes(system);
    return respond(404, Map.of("message", "there is no such route"));
  }

  private CompletionStage<HttpResponse> read(String id) {
    var items = sharding.entityRefFor(Cart.TYPE, id).<List<Cart.Item>>ask(Cart.Get::new, TIMEOUT);
    return then(items, found -> respond(200, Map.of("items", found)));
  }

  private CompletionStage<HttpResponse> add(String id, byte[] body, String key) {
    Cart.Item item;
    try {
      item = JSON.readValue(body, Cart.Item.class);
    } catch (IOException error) {
      return invalid();
    }
    var cart = sharding.entityRefFor(Cart.TYPE, id);
    var reply = cart.<Boolean>ask(replyTo -> new Cart.Add(item, key, replyTo), TIMEOUT);
    return then(reply, isAccepted -> isAccepted ? respond(200, Map.of()) : invalid());
  }

  /** Continues on the thread that completes the stage. For a future of Scala, thenCompose would go to the common pool. */
  private static <A, B> CompletionStage<B> then(CompletionStage<A> stage, Function<A, CompletionStage<B>> next) {
    return stage.thenComposeAsync(next, Runnable::run);
  }

  private static CompletionStage<HttpResponse> invalid() {
    return respond(400, Map.of("message", "the cart cannot take this item"));
  }

  private static CompletionStage<HttpResponse> respond(int status, Object body) {
    try {
      var response = HttpResponse.create().withStatus(status);
      return CompletableFuture.completedFuture(
          response.withEntity(ContentTypes.APPLICATION_JSON, JSON.writeValueAsBytes(body)));
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }
}
