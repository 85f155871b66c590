import java.util.ArrayDeque;
import java.util.List;
import java.util.TreeMap;
import org.apache.pekko.actor.typed.ActorRef;
import org.apache.pekko.cluster.sharding.typed.javadsl.EntityTypeKey;
import org.apache.pekko.persistence.typed.PersistenceId;
import org.apache.pekko.persistence.typed.javadsl.CommandHandler;
import org.apache.pekko.persistence.typed.javadsl.Effect;
import org.apache.pekko.persistence.typed.javadsl.EventHandler;
import org.apache.pekko.persistence.typed.javadsl.EventSourcedBehavior;
import org.apache.pekko.persistence.typed.javadsl.RetentionCriteria;

/** The rules of examples/typescript/shopping-cart, as an event-sourced actor. */
public final class Cart extends EventSourcedBehavior<Cart.Command, Cart.ItemAdded, Cart.State> {
  static final EntityTypeKey<Command> TYPE = EntityTypeKey.create(Command.class, "cart");

  /** Pekko has no idempotency keys. Each one that a cart remembers takes memory, and room in its snapshots. */
  private static final int KEYS_KEPT = 16;

  public record Item(String productId, String name, int quantity) {}

  public sealed interface Command {}

  record Get(ActorRef<List<Item>> replyTo) implements Command {}

  /** The key may be null. The reply says whether the cart has accepted the item. */
  record Add(Item item, String key, ActorRef<Boolean> replyTo) implements Command {}

  /** application.conf binds it to a serializer. */
  public interface Stored {}

  public record ItemAdded(Item item, String key) implements Stored {}

  public record State(TreeMap<String, Item> items, ArrayDeque<String> keys) implements Stored {
    int quantityOf(String productId) {
      Item held = items.get(productId);
      return held == null ? 0 : held.quantity();
    }
  }

  Cart(String id) {
    super(PersistenceId.of(TYPE.name(), id));
  }

  @Override
  public State emptyState() {
    return new State(new TreeMap<>(), new ArrayDeque<>());
  }

  @Override
  public RetentionCriteria retentionCriteria() {
    return RetentionCriteria.snapshotEvery(1000, 2);
  }

  @Override
  public CommandHandler<Command, ItemAdded, State> commandHandler() {
    return newCommandHandlerBuilder()
        .forAnyState()
        .onCommand(Get.class, (state, get) -> Effect().reply(get.replyTo(), List.copyOf(state.items().values())))
        .onCommand(Add.class, this::add)
        .build();
  }

  private Effect<ItemAdded, State> add(State state, Add add) {
    if (state.keys().contains(add.key())) return Effect().reply(add.replyTo(), true);
    Item item = add.item();
    boolean isValid = item.productId() != null && item.name() != null && item.quantity() > 0;
    if (!isValid || item.quantity() > Integer.MAX_VALUE - state.quantityOf(item.productId())) {
      return Effect().reply(add.replyTo(), false);
    }
    return Effect().persist(new ItemAdded(item, add.key())).thenReply(add.replyTo(), stored -> true);
  }

  @Override
  public EventHandler<State, ItemAdded> eventHandler() {
    return (state, event) -> {
      String productId = event.item().productId();
      int quantity = state.quantityOf(productId) + event.item().quantity();
      state.items().put(productId, new Item(productId, event.item().name(), quantity));
      if (event.key() != null) state.keys().addLast(event.key());
      if (state.keys().size() > KEYS_KEPT) state.keys().removeFirst();
      return state;
    };
  }
}
