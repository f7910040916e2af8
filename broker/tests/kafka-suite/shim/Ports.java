package shim;

import org.apache.kafka.server.ServerSocketFactory;

import java.net.InetSocketAddress;
import java.nio.channels.ServerSocketChannel;
import java.util.*;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.atomic.AtomicInteger;

/** The ports of one node. The suite has a network namespace to itself, so it simply counts up. */
public class Ports implements ServerSocketFactory {
    static final AtomicInteger next = new AtomicInteger();
    static final Map<Object, Map<Integer, Ports>> clusters = new WeakHashMap<>();
    final Map<String, Integer> byListener = new ConcurrentHashMap<>();

    public static synchronized Ports of(Object cluster, int node) {
        return clusters.computeIfAbsent(cluster, it -> new HashMap<>())
                .computeIfAbsent(node, it -> new Ports());
    }

    public int port(String listener) {
        return byListener.computeIfAbsent(listener, it -> 13000 + next.getAndIncrement() % 19000);
    }

    public void set(String listener, int port) {
        byListener.put(listener, port);
    }

    @Override
    public ServerSocketChannel openServerSocket(
            String listener, InetSocketAddress address, int backlog, int buffer) {
        throw new UnsupportedOperationException();
    }
}
