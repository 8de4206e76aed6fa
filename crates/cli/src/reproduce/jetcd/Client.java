import com.google.gson.Gson;
import com.google.gson.GsonBuilder;
import com.google.gson.JsonArray;
import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.kv.GetResponse;
import io.etcd.jetcd.kv.TxnResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.PutOption;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;

/** The client program for etcd with jetcd: {@code Client.java IP:PORT}. */
public final class Client {
    private static final Gson GSON = new GsonBuilder().serializeNulls().create();

    private Client() {}

    private static ByteSequence bytes(JsonElement element) {
        return ByteSequence.from(element.getAsString(), StandardCharsets.UTF_8);
    }

    private static Long number(GetResponse response) {
        return response.getKvs().isEmpty() ? null : Long.valueOf(response.getKvs().get(0).getValue().toString());
    }

    private static CompletableFuture<?> perform(KV store, String function, ByteSequence key, JsonElement value) {
        if (function.equals("read")) {
            return store.get(key).thenApply(Client::number);
        }
        if (function.equals("write")) {
            return store.put(key, bytes(value)).thenApply(response -> null);
        }

        JsonArray pair = value.getAsJsonArray();
        Cmp guard = new Cmp(key, Cmp.Op.EQUAL, CmpTarget.value(bytes(pair.get(0))));
        Op write = Op.put(key, bytes(pair.get(1)), PutOption.DEFAULT);
        return store.txn().If(guard).Then(write).commit().thenApply(TxnResponse::isSucceeded);
    }

    private static void answer(JsonElement id, Object result, Throwable error) {
        Map<String, Object> answer = new HashMap<>(Map.of("id", id, "type", error == null ? "ok" : "info"));
        answer.put(error == null ? "value" : "error", error == null ? result : error.toString());
        IO.println(GSON.toJson(answer));
    }

    static void main(String[] arguments) {
        long timeoutMs = GSON.fromJson(IO.readln(), JsonObject.class).get("timeout_ms").getAsLong();
        IO.println(GSON.toJson(Map.of("shakedown", 1, "concurrent", true, "functions", List.of("read", "write", "cas"))));

        KV store = null;
        for (String line = IO.readln(); line != null; line = IO.readln()) {
            if (store == null) {
                store = io.etcd.jetcd.Client.builder().endpoints("http://" + arguments[0]).build().getKVClient();
            }

            JsonObject operation = GSON.fromJson(line, JsonObject.class);
            perform(store, operation.get("f").getAsString(), bytes(operation.get("key")), operation.get("value"))
                .orTimeout(timeoutMs, TimeUnit.MILLISECONDS)
                .whenComplete((result, error) -> answer(operation.get("id"), result, error));
        }
        System.exit(0);
    }
}
