import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.hazelcast.client.HazelcastClient;
import com.hazelcast.client.config.ClientConfig;
import com.hazelcast.core.HazelcastInstance;
import com.hazelcast.core.IMap;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;

/** The client program for Hazelcast 3: {@code Client.java IP:PORT}. */
public final class Client {
    private static final Gson GSON = new GsonBuilder().serializeNulls().create();
    private static final String SET = "set";

    private final String address;
    private HazelcastInstance connection;

    private Client(String address) {
        this.address = address;
    }

    /** A driver that sends each operation once, to this node only. */
    private synchronized HazelcastInstance connected() {
        if (connection == null || !connection.getLifecycleService().isRunning()) {
            ClientConfig config = new ClientConfig().setProperty("hazelcast.client.invocation.timeout.seconds", "1");
            config.getNetworkConfig().addAddress(address).setSmartRouting(false).setConnectionAttemptLimit(1);
            connection = HazelcastClient.newHazelcastClient(config);
        }
        return connection;
    }

    private static void add(IMap<String, long[]> map, long element) {
        while (true) {
            long[] old = map.get(SET);
            long[] more = old == null ? new long[1] : Arrays.copyOf(old, old.length + 1);
            more[more.length - 1] = element;
            if (old == null ? map.putIfAbsent(SET, more) == null : map.replace(SET, old, more)) {
                return;
            }
        }
    }

    private static Object perform(HazelcastInstance node, String function, String key, JsonElement value) {
        return switch (function) {
            case "read" -> key == null ? node.getMap(SET).getOrDefault(SET, List.of()) : node.getAtomicReference(key).get();
            case "write" -> {
                node.getAtomicReference(key).set(value.getAsLong());
                yield null;
            }
            case "cas" -> {
                JsonArray pair = value.getAsJsonArray();
                yield node.getAtomicReference(key).compareAndSet(pair.get(0).getAsLong(), pair.get(1).getAsLong());
            }
            case "add" -> {
                add(node.getMap(SET), value.getAsLong());
                yield null;
            }
            case "generate" -> node.getIdGenerator(key).newId();
            case "enqueue" -> node.getQueue(key).add(value.getAsLong());
            case "dequeue" -> node.getQueue(key).poll();
            default -> throw new IllegalArgumentException(function);
        };
    }

    private Map<String, Object> answer(JsonObject operation) {
        String key = operation.has("key") ? operation.get("key").getAsString() : null;
        Map<String, Object> answer = new HashMap<>(Map.of("type", "fail"));
        try {
            HazelcastInstance node = connected();
            answer.put("type", "info");
            answer.put("value", perform(node, operation.get("f").getAsString(), key, operation.get("value")));
            answer.put("type", "ok");
        } catch (RuntimeException error) {
            answer.put("error", error.toString());
        }
        return answer;
    }

    static void main(String[] arguments) {
        Client client = new Client(arguments[0]);
        List<String> functions = List.of("read", "write", "cas", "add", "generate", "enqueue", "dequeue");

        long timeoutMs = GSON.fromJson(IO.readln(), JsonObject.class).get("timeout_ms").getAsLong();
        IO.println(GSON.toJson(Map.of("shakedown", 1, "concurrent", true, "functions", functions)));

        // The calls of the driver have no time limit.
        ExecutorService threads = Executors.newCachedThreadPool();
        for (String line = IO.readln(); line != null; line = IO.readln()) {
            JsonObject operation = GSON.fromJson(line, JsonObject.class);
            CompletableFuture.supplyAsync(() -> client.answer(operation), threads)
                .completeOnTimeout(new HashMap<>(Map.of("type", "info", "error", "timeout")), timeoutMs, TimeUnit.MILLISECONDS)
                .thenAccept(answer -> {
                    answer.put("id", operation.get("id"));
                    IO.println(GSON.toJson(answer));
                });
        }
        System.exit(0);
    }
}
